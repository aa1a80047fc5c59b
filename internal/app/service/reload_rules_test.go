package service_test

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/app/install"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

const (
	reloadAccepted = "config reloaded"
	reloadRejected = "reloaded config is invalid"
	hubInbox       = `inbox: { listen: "127.0.0.1:0", partners: [ { name: hub, preset: github, secrets: [ x ] } ] }` + "\n"
)

// expectReload reloads a process for the first time.
func (b *fixture) expectReload(t *testing.T, rest, want string) {
	t.Helper()
	b.reload(t, rest)
	if got := b.awaitLog(t, reloadAccepted+"|"+reloadRejected)[0]; got != want {
		t.Errorf("the log says %q, want %q", got, want)
	}
}

// expectDelivery expects a new event to be the first that arrives.
func (b *fixture) expectDelivery(t *testing.T) {
	t.Helper()
	id := b.insert(t)
	await.For(t, "the event is marked", func() bool {
		return database.One[bool](t, b.Database, `SELECT processed_at IS NOT NULL FROM outbox_events WHERE id = $1`, id)
	})
	if !b.received(1)() {
		t.Error("the event was marked as processed, but not delivered")
	}
}

func TestReloadNeverLeavesRelayWithoutDestinations(t *testing.T) {
	t.Parallel()
	for name, file := range map[string]string{
		"no destinations":    "destinations: []\n",
		"only an inbox":      "destinations: []\n" + hubInbox,
		"moved to the table": "destinations: []\ndestinations_table: { enabled: true }\n",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, "")
			b.runStreaming(t)
			b.expectReload(t, file, reloadRejected)
			b.expectDelivery(t)
		})
	}
}

func TestReloadNamesKeysThatNeedRestart(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	b.runStreaming(t)
	b.expectReload(t, "window: { events: 7 }\nretry: { schedule: [ 1h ] }\nportal: { secret: hush }\n", reloadAccepted)
	if keys := b.awaitLog(t, `"keys":(\[.*?\])`)[1]; keys != `["window.events","portal.secret"]` {
		t.Errorf("the log names %s as not applied", keys)
	}
}

func TestShardsTakenAfterReloadKeepRestartKeys(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := setup(t, "")
	b.runStreaming(t)
	b.expectReload(t, "delivery_log: { enabled: false }\n", reloadAccepted)
	if err := install.Reshard(t.Context(), b.cfg, 2, false, func(provision.Step) {}); err != nil {
		t.Fatal(err)
	}
	b.awaitLog(t, "claiming a shard")
	b.expectDelivery(t)
	if logged := database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.deliveries`); logged != 1 {
		t.Errorf("%d deliveries were logged, want 1: delivery_log needs a restart", logged)
	}
}

func TestReloadChecksTheFileAgainstTheDatabase(t *testing.T) {
	t.Parallel()
	for name, file := range map[string]string{
		"table":  "outbox: { table: public.outbox_evnts }\n",
		"column": "outbox: { columns: { payload: paylod } }\n",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, "")
			b.runStreaming(t) // Before the first start, a missing table is one that will be created.
			b.expectReload(t, file, reloadRejected)
		})
	}
}

func TestReloadNeedsNoReachableDatabase(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	b.runStreaming(t)
	other := database.New(t)
	other.Exec(t, `ALTER DATABASE `+b.Name+` ALLOW_CONNECTIONS false`)
	defer other.Exec(t, `ALTER DATABASE `+b.Name+` ALLOW_CONNECTIONS true`)
	b.expectReload(t, "retry: { schedule: [ 1h ] }\n", reloadAccepted)
	b.awaitLog(t, "was not checked against the database")
}
