package guides

import (
	"net/http"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// followChecklist takes the steps of docs/production.md before the start of the relay.
func followChecklist(t *testing.T) *guideReader {
	t.Helper()
	g := newGuideReader(t, "production.md")
	// A monitor runs this later.
	g.follow(t, "\n1. ", "\n8. ", map[string]func(){"cdc-relay status --check": func() {}})
	return g
}

func TestChecklistWorksAsWritten(t *testing.T) {
	t.Parallel()
	g := followChecklist(t)
	var first, second *Relay
	g.follow(t, "\n8. ", "\n10. ", map[string]func(){"cdc-relay run": func() {
		first = g.Start(t)
		g.delivers(t, 1)
		second = g.with("CDC_RELAY_ADMIN_LISTEN=" + ports.Free(t)).Start(t)
	}})
	first.Stop(t)
	g.delivers(t, 1)
	g.shell(t, "cdc-relay status --check")

	g.Receiver.RespondWith(func(w http.ResponseWriter, _ Request) { w.WriteHeader(http.StatusGone) })
	g.delivers(t, 1)
	await.For(t, "a dead letter", func() bool {
		return database.One[bool](t, g.Database, `SELECT EXISTS (TABLE cdc_relay.dead_letters)`)
	})
	g.Receiver.RespondWith(nil)
	g.follow(t, "\n10. ", "If you ever stop", nil)
	await.For(t, "the retry and the replay", func() bool { return Distinct(g.Receiver.Accepted()) == 3 })
	second.Stop(t)
	g.follow(t, "If you ever stop", "", nil)
	g.requireRemoved(t)
}

func TestScriptNeedsNoReplication(t *testing.T) {
	t.Parallel()
	g := newGuideReader(t, "production.md")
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
	g := newGuideReader(t, "migrate/polling.md")
	g.Exec(t, pollerTables)
	const variable = "CDC_RELAY_DATABASE_REPLICATION_URL"
	g.FailsWith(t, variable, "tail")
	g.with("DATABASE_URL="+g.ownerURL).FailsWith(t, variable, "tail")
	g.tail(t, "DATABASE_URL="+g.ownerURL, variable+"="+g.relayURL)
}
