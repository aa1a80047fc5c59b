package stream

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// writeWithOrigin gives the testbed's connection a replication origin, as tools for replication do.
func writeWithOrigin(t *testing.T, b *Testbed) {
	t.Helper()
	b.Exec(t, `SELECT pg_replication_origin_create($1)`, b.Name)
	b.Exec(t, `SELECT pg_replication_origin_session_setup($1)`, b.Name)
}

func TestWriterWithOriginGetsARealCommitTime(t *testing.T) {
	t.Parallel()
	b := Setup(t, "    body: cloudevents\n"+WithDeliverAt)
	b.MustRun(t, "init")
	writeWithOrigin(t, b)
	b.Exec(t, `CREATE TABLE other ()`) // The session keeps the time of an early commit for all later ones.
	began := database.One[time.Time](t, b.Database, `SELECT now()`)
	b.InsertNumbers(t, 1, 1)
	b.Exec(t, `SELECT pg_replication_origin_xact_setup('0/1', now() + interval '1 year')`)
	b.InsertNumbers(t, 2, 2)
	b.InsertTimed(t, 1, time.Hour, 0)
	b.Start(t)
	b.AwaitConfirmed(t)
	if n := len(b.Receiver.Requests()); n != 2 {
		t.Errorf("%d requests, want 2, and none for the delayed event", n)
	}
	for _, r := range b.Receiver.Requests() {
		var event struct{ Time time.Time }
		if err := json.Unmarshal([]byte(r.Body), &event); err != nil || event.Time.Before(began) || event.Time.After(r.At) {
			t.Errorf("the event is %s (%v), want a time between %s and %s", r.Body, err, began, r.At)
		}
	}
}

func TestG2ErasureNeedsNoCommitTime(t *testing.T) {
	t.Parallel()
	b := Setup(t, TableAndMessages)
	b.MustRun(t, "init")
	b.InsertNumbers(t, 1, 1)
	aggregate := database.One[string](t, b.Database, `SELECT aggregate_id::text FROM outbox_events`)
	writeWithOrigin(t, b)
	b.Exec(t, `SELECT cdc_relay.emit('x', '"before"', 'a', $1)`, aggregate)
	b.MustRun(t, "erase", "--aggregate-id", aggregate, "--yes")
	b.Exec(t, `SELECT cdc_relay.emit('x', '"after"', 'a', $1)`, aggregate)
	b.Start(t)
	b.AwaitConfirmed(t)
	if got := Bodies(b.Receiver.Requests()); !slices.Equal(got, []string{`"after"`}) {
		t.Errorf("the receiver got %q, want only the event after the erasure", got)
	}
}
