package delivery

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

func TestReloadReachesDynamicDestinations(t *testing.T) {
	t.Parallel()
	b := SetupRows(t, "")
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "broken"), []byte("token"), 0o600); err != nil {
		t.Fatal(err)
	}
	b.Exec(t, b.Register("broken")+"; "+b.Register("repaired")+`; UPDATE cdc_relay.destinations SET settings =
		settings || jsonb_build_object('auth', jsonb_build_object('bearer_file', '`+dir+`/' || name)); `+b.Register("plain"))
	relay := b.Start(t)
	b.Exec(t, `INSERT INTO outbox_events (id, payload) VALUES (gen_random_uuid(), '1')`)
	await.For(t, "the first event", func() bool { return len(b.DestinationsByEvent()["1"]) == 2 })

	if err := os.Rename(filepath.Join(dir, "broken"), filepath.Join(dir, "repaired")); err != nil {
		t.Fatal(err)
	}
	b.AddConfig(t, "dispatcher: { denied_networks: [127.0.0.0/8] }\n")
	relay.Cmd.Process.Signal(syscall.SIGHUP)
	relay.AwaitLog(t, "config reloaded")
	b.Exec(t, `INSERT INTO outbox_events (id, payload) VALUES (gen_random_uuid(), '2')`)
	b.AwaitConfirmed(t)
	denied := database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.dead_letters
		WHERE destination IN ('plain', 'repaired')`)
	if denied != 2 || b.DestinationsByEvent()["2"]["plain"] {
		t.Fatalf("%d deliveries were denied, want 2; events went to %v", denied, b.DestinationsByEvent())
	}
	await.For(t, "the event of the row that lost its file", func() bool { return b.DestinationsByEvent()["2"]["broken"] })
	await.For(t, "active rows", func() bool {
		return database.One[bool](t, b.Database, `SELECT bool_and(state = 'ACTIVE') FROM cdc_relay.destinations`)
	})
}
