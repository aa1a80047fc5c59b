package e2e

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgerrcode"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// delay commits an event that is due in an hour, and returns its id.
func (b *testbed) delay(t *testing.T, payload string) string {
	t.Helper()
	return database.One[string](t, b.Database, `INSERT INTO outbox_events (event_type, payload, deliver_at)
		VALUES ('reminder', $1, now() + interval '1 hour') RETURNING id::text`, payload)
}

// wantDue makes the stored events due, and expects some bodies in any order, and no others.
func (b *testbed) wantDue(t *testing.T, at *receiver, want ...string) {
	t.Helper()
	b.awaitConfirmed(t)
	b.Exec(t, `UPDATE cdc_relay.dead_letters SET deliver_at = now()`)
	await.For(t, "the stored events to be settled", func() bool {
		return !strings.Contains(b.letterStates(t), "DELAYED") && b.scheduled(t) == 0
	})
	if got := slices.Sorted(slices.Values(bodies(at.requests()))); !slices.Equal(got, want) {
		t.Errorf("received %v, want %v", got, want)
	}
}

func TestCancelledEventIsNotRecovered(t *testing.T) {
	t.Parallel()
	for name, cancel := range map[string]func(*testing.T, *testbed, string){
		"by command": func(t *testing.T, b *testbed, id string) { b.says(t, 0, "1 discarded", "dlq", "discard", id) },
		"in SQL":     func(t *testing.T, b *testbed, id string) { b.Exec(t, `SELECT cdc_relay.cancel($1::uuid)`, id) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, added := setup(t, withDeliverAt), newReceiver(t)
			b.mustRun(t, "init")
			relay := b.start(t)
			cancelled := b.delay(t, "1")
			b.delay(t, "2")
			b.awaitDelayed(t, 2)
			cancel(t, b, cancelled)
			b.awaitDelayed(t, 1)

			relay.stop(t)
			b.replaceConfig(t, "\ndestinations:\n", b.destination("added", added.URL))
			b.start(t)
			b.mustRun(t, "recover", "--destination", "added", "--since", "1h")
			b.wantDue(t, added, "2")
			b.wantAccepted(t, "2")
		})
	}
}

func TestEventIsCancelledWhileNoRelayRuns(t *testing.T) {
	t.Parallel()
	for name, losesSlot := range map[string]bool{"from the stream": false, "from the table": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, withDeliverAt)
			b.mustRun(t, "init")
			b.says(t, 0, "1 discarded", "dlq", "discard", b.delay(t, "1"))
			b.Exec(t, `SELECT cdc_relay.cancel(upper($1))`, b.delay(t, "2"))
			b.Exec(t, `INSERT INTO outbox_events (payload, deliver_at) VALUES ('"overdue"', now() + interval '1 second');
				SELECT cdc_relay.cancel(id) FROM outbox_events WHERE payload = '"overdue"'`)
			await.For(t, "an event to be overdue", func() bool {
				return database.One[bool](t, b.Database, `SELECT min(deliver_at) < now() FROM outbox_events`)
			})
			kept := b.delay(t, "3")
			b.Exec(t, `BEGIN; SELECT cdc_relay.cancel('`+kept+`'); ROLLBACK`)
			if losesSlot {
				b.dropSlot(t)
			}
			b.start(t).awaitLog(t, `"message":"streaming"`)
			b.wantDue(t, b.receiver, "3")
		})
	}
}

// An application moves a reminder by cancelling it, and writing it again with the same id.
func TestCancelCoversOnlyEarlierEvents(t *testing.T) {
	t.Parallel()
	b := setup(t, "outboxes: [ { name: emitted, message_prefix: outbox } ]\n")
	b.mustRun(t, "init")
	emit := func(payload string) string {
		return `SELECT cdc_relay.emit('reminder', '` + payload + `', id => 'trial-17',
			deliver_at => now() + interval '1 hour');`
	}
	const cancel = `SELECT cdc_relay.cancel('trial-17');`
	b.start(t)
	b.Exec(t, emit("1"))
	b.awaitDelayed(t, 1)
	b.Exec(t, `BEGIN;`+cancel+emit("2")+cancel+emit("3")+`COMMIT`)
	b.wantDue(t, b.receiver, "3")
}

func TestRetryUndoesACancellation(t *testing.T) {
	t.Parallel()
	b := setup(t, withDeliverAt)
	b.mustRun(t, "init")
	b.start(t)
	id := b.delay(t, "1")
	b.awaitDelayed(t, 1)
	b.Exec(t, `SELECT cdc_relay.cancel($1::text)`, id)
	b.awaitLetters(t, "DISCARDED")
	b.mustRun(t, "dlq", "retry", "--state", "DISCARDED", id)
	b.awaitDelayed(t, 1)
	b.wantDue(t, b.receiver, "1")
}

func TestCancelNeedsAGrantAndSendsNoNotification(t *testing.T) {
	t.Parallel()
	b := setup(t, withDeliverAt)
	b.mustRun(t, "init")
	app := "app_" + b.Name
	b.Exec(t, "CREATE ROLE "+app+"; GRANT USAGE ON SCHEMA cdc_relay TO "+app)
	t.Cleanup(func() { b.Conn.Exec(context.Background(), "DROP OWNED BY "+app+"; DROP ROLE "+app) })
	cancel := "SET LOCAL ROLE " + app + "; SELECT cdc_relay.cancel('" + b.delay(t, "1") + "')"
	if _, err := b.Conn.Exec(t.Context(), cancel); postgres.Code(err) != pgerrcode.InsufficientPrivilege {
		t.Errorf("cancel without a grant returns %v, want a missing privilege", err)
	}

	b.Exec(t, "GRANT EXECUTE ON FUNCTION cdc_relay.cancel(anycompatible, text) TO "+app+"; LISTEN cdc_relay")
	b.Exec(t, cancel)
	b.Exec(t, `NOTIFY cdc_relay, 'afterwards'`)
	if first, err := b.Conn.WaitForNotification(t.Context()); err != nil || first.Payload != "afterwards" {
		t.Errorf("the first notification is %+v, %v; want none from cancel", first, err)
	}
}

// A static destination's name is its identity, so the events that wait for the old name have to be recovered.
func TestDelayedEventsOlderThanTheLogAreRecovered(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := setup(t, withDeliverAt)
	b.mustRun(t, "init")
	relay := b.start(t)
	b.insert(t, "delivered", "0")
	b.delay(t, "1")
	b.delay(t, "2")
	b.awaitDelayed(t, 2)
	b.receiver.await(1)
	b.awaitConfirmed(t)
	relay.stop(t)

	b.replaceConfig(t, "name: main", "name: renamed")
	b.addConfig(t, "delivery_log: { retention: 1s }\n")
	// An idle relay trims at its start, and then seldom. It may postpone a truncation, but deletes overdue rows at once.
	await.For(t, "the delivery to be overdue", func() bool {
		return database.One[bool](t, b.Database, `SELECT delivered_at < now() - interval '4 s' FROM cdc_relay.deliveries`)
	})
	b.start(t)
	await.For(t, "the log to be trimmed", func() bool {
		return database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.deliveries`) == 0
	})
	b.receiver.reset()
	b.says(t, 0, "deliver_at", "recover", "--destination", "renamed", "--since", "1h")
	b.wantDue(t, b.receiver, "1", "2")
}
