package guides

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/test/long"
)

// productionConfig is that of docs/production.md, for the default outbox.
const productionConfig = `installation: production
database: { url: "${DATABASE_URL}" }
outbox: { retention: 30d }
destinations:
  - name: billing
    url: https://billing.example.com/hooks
    secrets: [ "${WEBHOOK_SECRET}" ]
admin: { listen: ":9090", token: "${ON_CALL_TOKEN}" }
alerts: { urls: [ { url: "${ALERT_URL}", allow_private_networks: true } ] }
`

// installAsOwner takes the steps of that page before the start of the relay.
func installAsOwner(t *testing.T) *guideReader {
	t.Helper()
	g := newGuideReader(t, "production.md", productionConfig)
	g.shell(t, `DATABASE_URL="$ADMIN_URL" cdc-relay init --grant-to cdc_relay; cdc-relay doctor`)
	return g
}

// On hosted services, the owner of the tables is no superuser.
func TestOwnerNeedsNoReplication(t *testing.T) {
	t.Parallel()
	g := installAsOwner(t)
	relay := g.Start(t)
	g.delivers(t, 1)
	g.shell(t, "cdc-relay status --check; cdc-relay replay --destination billing --since 1h")
	g.Receiver.Await(2)
	relay.Stop(t)
	g.shell(t, `cdc-relay teardown --only-slots --yes; DATABASE_URL="$ADMIN_URL" cdc-relay teardown --yes`)
	g.requireRemoved(t)
}

func TestScriptNeedsNoReplication(t *testing.T) {
	t.Parallel()
	g := newGuideReader(t, "production.md", productionConfig)
	const script = `cdc-relay init --print-sql --grant-to cdc_relay --server-version 14 |
		psql "$ADMIN_URL" -qX -v ON_ERROR_STOP=1`
	g.shell(t, script)
	g.shell(t, "cdc-relay doctor")
	relay := g.Start(t)
	g.delivers(t, 1)
	relay.Stop(t)

	g.AddConfig(t, "destinations_table: { enabled: true }\n")
	g.Exec(t, g.Register("before"))
	g.FailsWith(t, "--grant-to", "run")
	g.shell(t, script)
	g.shell(t, script)
	g.shell(t, "cdc-relay doctor")
	g.Exec(t, g.Register("after"))
	g.Start(t)
	g.delivers(t, 3)
}

func TestTailBeforeInitWithTwoRoles(t *testing.T) {
	long.Test(t)
	t.Parallel()
	g := newGuideReader(t, "migrate.md", firstConfig(t, "migrate.md"))
	g.Exec(t, pollerTables)
	const variable = "CDC_RELAY_DATABASE_REPLICATION_URL"
	g.FailsWith(t, variable, "tail")
	g.with("DATABASE_URL="+g.ownerURL).FailsWith(t, variable, "tail")
	g.tail(t, "DATABASE_URL="+g.ownerURL, variable+"="+g.relayURL)
}
