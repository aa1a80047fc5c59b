package inbox

import (
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// TestOldProcessedEventsAreDeleted and quarantined ones stay.
func TestOldProcessedEventsAreDeleted(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	for _, status := range []string{"PROCESSED", "QUARANTINED", "PENDING"} {
		w.Exec(t, `INSERT INTO webhook_inbox (id, partner_name, partner_event_id, payload, status, processed_at)
			VALUES (gen_random_uuid(), 'hub', $1, '{}', $1, localtimestamp - interval '2 hours')`, status)
	}
	for i, kept := range []time.Duration{0, 3 * time.Hour, time.Hour} {
		want := []int{3, 3, 2}[i]
		w.o.Retention = kept
		p, err := NewProcessor(w.o)
		if err != nil {
			t.Fatal(err)
		}
		if err := p.Trim(t.Context()); err != nil {
			t.Fatal(err)
		}
		if n := database.One[int](t, w.Database, `SELECT count(*) FROM webhook_inbox`); n != want {
			t.Errorf("kept for %s, %d are left", kept, n)
		}
	}
}

// A lock stands for the minutes that it takes to delete millions of events after the retention was shortened.
func TestEventsAreProcessedWhileOldOnesAreDeleted(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.o.Retention = time.Hour
	w.fill(t, 1, Processed, `NULL`)
	w.Exec(t, `UPDATE webhook_inbox SET partner_event_id = 'old', processed_at = localtimestamp - interval '2 hours'`)
	lock := w.Connect(t)
	if _, err := lock.Exec(t.Context(), `BEGIN; SELECT FROM webhook_inbox FOR UPDATE`); err != nil {
		t.Fatal(err)
	}
	w.run(t, nil)
	await.For(t, "the deletion has begun", func() bool {
		w.advance(time.Minute)
		return database.One[bool](t, w.Database, `SELECT EXISTS (SELECT FROM pg_stat_activity
			WHERE datname = current_database() AND wait_event_type = 'Lock')`)
	})
	w.store(t, "new", "paid", "", `{}`)
	w.awaitStatus(t, "new", "PROCESSED APPLIED")

	if _, err := lock.Exec(t.Context(), `COMMIT`); err != nil {
		t.Fatal(err)
	}
	await.For(t, "the old event is deleted", func() bool {
		return database.One[bool](t, w.Database, `SELECT NOT EXISTS (SELECT FROM webhook_inbox
			WHERE partner_event_id = 'old')`)
	})
}
