package e2e

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/database"
)

// These tests change dynamic destinations around a gap in the stream.

// rememberSlot returns a function that moves the slot back to where it is now, as a restart of Postgres can. No relay
// may run at that time.
func (b *testbed) rememberSlot(t *testing.T) (moveBack func()) {
	t.Helper()
	copied := b.Name + "_copy"
	b.Exec(t, `SELECT pg_copy_logical_replication_slot($1, $2)`, b.Name, copied)
	return func() {
		t.Helper()
		b.dropSlot(t)
		b.Exec(t, `SELECT pg_copy_logical_replication_slot($1, $2)`, copied, b.Name)
	}
}

// runOnce lets a relay settle everything that is committed, and stops it.
func (b *testbed) runOnce(t *testing.T) {
	t.Helper()
	relay := b.start(t)
	b.Exec(t, `SELECT pg_logical_emit_message(true, 'test', '')`) // The slot may be at the end of the WAL already.
	b.awaitConfirmed(t)
	relay.stop(t)
}

// unpublished runs statements while the publication lacks a table.
func (b *testbed) unpublished(t *testing.T, table, statements string) {
	t.Helper()
	b.Exec(t, fmt.Sprintf(`BEGIN; ALTER PUBLICATION %s DROP TABLE %s; %s; ALTER PUBLICATION %[1]s ADD TABLE %[2]s; COMMIT`,
		b.Name, table, statements))
}

const insertOne = `INSERT INTO outbox_events (id, payload) VALUES (gen_random_uuid(), '1')`

func (b *testbed) wantDestinations(t *testing.T, body string, want ...string) {
	t.Helper()
	if got := slices.Sorted(maps.Keys(b.destinationsByEvent()[body])); !slices.Equal(got, want) {
		t.Errorf("event %s went to %v, want %v", body, got, want)
	}
}

func TestG1BacklogGoesToTheDestinationsAtTheSavedPosition(t *testing.T) {
	t.Parallel()
	b := setupRows(t, "")
	b.Exec(t, b.register("deleted")+";"+b.register("moved"))
	b.runOnce(t)
	moveBack := b.rememberSlot(t)
	b.Exec(t, b.register("added")+`; DELETE FROM cdc_relay.destinations WHERE name = 'deleted';
		UPDATE cdc_relay.destinations SET url = url || '-new' WHERE name = 'moved'`)
	b.runOnce(t)
	moveBack()

	b.unpublished(t, "outbox_events", insertOne)
	b.runOnce(t)
	b.wantDestinations(t, "1", "added", "moved-new")
}

// The stream repeats a change that no relay has stored, but skips it, because it is before the saved position.
func TestG1DestinationAddedWhileTheTableWasDisabledIsKept(t *testing.T) {
	t.Parallel()
	b := setupRows(t, "")
	b.addConfig(t, b.destination("main", b.receiver.URL+"/main"))
	b.runOnce(t)
	moveBack := b.rememberSlot(t)
	b.replaceConfig(t, "enabled: true", "enabled: false")
	b.Exec(t, b.register("added"))
	b.runOnce(t)
	moveBack()

	b.replaceConfig(t, "enabled: false", "enabled: true")
	for n := 1; n <= 2; n++ {
		b.insertNumbers(t, n, n)
		b.runOnce(t)
		b.wantDestinations(t, fmt.Sprint(n), "added", "main")
	}
}

func TestG1ChangeInTheStreamDoesNotUndoALaterOneThatItLacks(t *testing.T) {
	t.Parallel()
	b := setupRows(t, "")
	b.Exec(t, b.register("deleted")+";"+b.register("moved"))
	b.runOnce(t)
	b.Exec(t, `UPDATE cdc_relay.destinations SET url = url || '-first'`)
	b.unpublished(t, "cdc_relay.destination_changes", `DELETE FROM cdc_relay.destinations WHERE name = 'deleted';
		UPDATE cdc_relay.destinations SET url = url || '-second'`)
	for n := 1; n <= 2; n++ {
		b.insertNumbers(t, n, n)
		b.runOnce(t)
		b.wantDestinations(t, fmt.Sprint(n), "moved-first-second")
	}
}

// The backlog of one outbox is sent before the stream, which has earlier events of another outbox.
func TestG1StreamBehindABacklogGoesToTheDestinationsAtItsCommits(t *testing.T) {
	t.Parallel()
	b := &testbed{Database: database.New(t), receiver: newReceiver(t)}
	b.configure(t, `destinations_table: { enabled: true }
outboxes:
  - { name: rows, table: outbox_events, columns: { tenant: tenant } }
  - { name: bare, message_prefix: outbox }
`)
	b.mustRun(t, "init")
	b.Exec(t, b.register("narrowed"))
	b.runOnce(t)
	b.Exec(t, `SELECT pg_logical_emit_message(true, 'outbox', '{"id": "m", "event_type": "x", "payload": 0}')`)
	b.Exec(t, b.register("added")+`; UPDATE cdc_relay.destinations SET event_types = '{y}' WHERE name = 'narrowed'`)
	b.unpublished(t, "outbox_events", insertOne)
	b.runOnce(t)
	b.wantDestinations(t, "0", "narrowed")
	b.wantDestinations(t, "1", "added")
}
