package e2e

import (
	"net/http"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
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
	var first, second *relay
	g.follow(t, "\n8. ", "\n10. ", map[string]func(){"cdc-relay run": func() {
		first = g.start(t)
		g.delivers(t, 1)
		second = g.with("CDC_RELAY_ADMIN_LISTEN=" + ports.Free(t)).start(t)
	}})
	first.stop(t)
	g.delivers(t, 1)
	g.shell(t, "cdc-relay status --check")

	g.receiver.respondWith(func(w http.ResponseWriter, _ request) { w.WriteHeader(http.StatusGone) })
	g.delivers(t, 1)
	await.For(t, "a dead letter", func() bool {
		return database.One[bool](t, g.Database, `SELECT EXISTS (TABLE cdc_relay.dead_letters)`)
	})
	g.receiver.respondWith(nil)
	g.follow(t, "\n10. ", "If you ever stop", nil)
	await.For(t, "the retry and the replay", func() bool { return distinct(g.receiver.accepted()) == 3 })
	second.stop(t)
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
	relay := g.start(t)
	g.delivers(t, 1)
	relay.stop(t)

	g.addConfig(t, "destinations_table: { enabled: true }\n")
	g.Exec(t, g.register("before"))
	g.failsWith(t, "--grant-to", "run")
	g.shell(t, script)
	g.shell(t, script)
	g.shell(t, "cdc-relay doctor")
	g.Exec(t, g.register("after"))
	g.start(t)
	g.delivers(t, 3)
}

func TestTailBeforeInitWithTwoRoles(t *testing.T) {
	long.Test(t)
	t.Parallel()
	g := newGuideReader(t, "migrate/polling.md")
	g.Exec(t, pollerTables)
	const variable = "CDC_RELAY_DATABASE_REPLICATION_URL"
	g.failsWith(t, variable, "tail")
	g.with("DATABASE_URL="+g.ownerURL).failsWith(t, variable, "tail")
	g.tail(t, "DATABASE_URL="+g.ownerURL, variable+"="+g.relayURL)
}
