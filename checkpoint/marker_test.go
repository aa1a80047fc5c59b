package checkpoint_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/checkpoint"
	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

func newMarker(i *installed.Installed) *checkpoint.Marker {
	return checkpoint.NewMarker(outboxtable.Set{i.Table()}, installed.Schema, reconcile.NoteRecorded, zerolog.Nop())
}

func complete(ids ...string) (batch []outbox.Outcome) {
	for _, id := range ids {
		batch = append(batch, outbox.Outcome{
			Kind: outbox.KindStream, Event: &outbox.Event{ID: id}, Result: outbox.Delivered, Mark: outbox.MarkNow,
		})
	}
	return batch
}

func unmarked(t *testing.T, i *installed.Installed) int {
	t.Helper()
	return database.One[int](t, i.Database, `SELECT count(*) FROM outbox_events WHERE processed_at IS NULL`)
}

func TestMarkerMarksOnlyCompleteEvents(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	p := newMarker(i)
	ids := i.Insert(t, "x", 4, "a")
	i.Exec(t, `INSERT INTO cdc_relay.dead_letters (outbox_id, destination, state, reason, commit_lsn, tx_index,
		committed_at, payload_kind) VALUES ($1, 'a', 'DEAD', '', '0/1', 0, now(), 'json')`, ids[2])
	batch := complete(ids[0], ids[2], ids[3])
	batch[1].Mark, batch[2].Mark = outbox.MarkAfterLookup, outbox.MarkAfterLookup
	batch = append(batch, outbox.Outcome{
		Kind: outbox.KindStream, Event: &outbox.Event{ID: ids[1]}, Result: outbox.Delivered,
	})
	if err := record(t, i, p, batch...); err != nil {
		t.Fatal(err)
	}
	got := database.One[[]string](t, i.Database, `SELECT array_agg(id::text ORDER BY created_at, id) FROM outbox_events
		WHERE processed_at IS NULL`)
	if all := strings.Join(got, " "); len(got) != 2 || !strings.Contains(all, ids[1]) || !strings.Contains(all, ids[2]) {
		t.Errorf("not marked are %v", got)
	}
}

// TestMarkerNotesRowsThatATriggerLeavesUnmarked: the trigger raises no error.
func TestMarkerNotesRowsThatATriggerLeavesUnmarked(t *testing.T) {
	t.Parallel()
	for _, gives := range []string{"NULL", "OLD"} {
		i := installed.New(t)
		p := newMarker(i)
		i.Exec(t, `CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN `+gives+`; END';
			CREATE TRIGGER keep BEFORE UPDATE ON outbox_events FOR EACH ROW EXECUTE FUNCTION keep()`)
		if err := record(t, i, p, complete(i.Insert(t, "x", 10, "a")...)...); err != nil {
			t.Errorf("the trigger returns %s: %v", gives, err)
		}
		n := database.One[int](t, i.Database,
			`SELECT count(*) FROM cdc_relay.unmarked WHERE reason LIKE 'an update leaves the row%'`)
		if n != 10 {
			t.Errorf("the trigger returns %s: %d rows are noted, want 10", gives, n)
		}
	}
}

// TestRowsThatCanNotBeMarkedAreRetried: a row that a trigger refuses and a locked one are noted, the others marked. The
// Retrier marks both as soon as it can.
func TestRowsThatCanNotBeMarkedAreRetried(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	p := newMarker(i)
	ids := i.Insert(t, "x", 8, "a")
	i.Exec(t, fmt.Sprintf(`CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		IF NEW.id::text = '%s' THEN RAISE EXCEPTION 'not this one'; END IF; RETURN NEW; END $$`, ids[2]))
	i.Exec(t, `CREATE TRIGGER refuse BEFORE UPDATE ON outbox_events FOR EACH ROW EXECUTE FUNCTION refuse()`)
	locker := i.Connect(t)
	lock, err := locker.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := lock.Exec(t.Context(), `SELECT FROM outbox_events WHERE id::text = $1 FOR UPDATE`, ids[5]); err != nil {
		t.Fatal(err)
	}
	if err := record(t, i, p, complete(ids...)...); err != nil {
		t.Fatalf("record the batch: %v", err)
	}
	reasons := database.One[string](t, i.Database, `SELECT string_agg(reason, '; ' ORDER BY reason)
		FROM cdc_relay.unmarked`)
	if n := unmarked(t, i); n != 2 || !strings.Contains(reasons, "not this one") ||
		!strings.Contains(reasons, "the row is locked by another transaction") {
		t.Errorf("%d aren't marked, because %s", n, reasons)
	}

	marker := checkpoint.NewRetrier(checkpoint.RetrierOptions{
		Database: i.Pool, Schema: installed.Schema, Outboxes: outboxtable.Set{i.Table()},
		Log: zerolog.Nop(),
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- keepRetrying(ctx, marker) }()
	hurry := func(condition string) {
		t.Helper()
		await.For(t, condition, func() bool {
			i.Exec(t, `UPDATE cdc_relay.unmarked SET next_attempt_at = now()`)
			return database.One[bool](t, i.Database, `SELECT `+condition)
		})
	}
	hurry(`max(attempts) > 6 FROM cdc_relay.unmarked`)
	if err := lock.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
	hurry(`count(*) = 1 FROM outbox_events WHERE processed_at IS NULL`)
	await.For(t, "the refused row to be reported", func() bool {
		all := marker.Refused()
		return len(all) == 1 && all[0].Rows == 1 && all[0].LastID == ids[2] && all[0].Table == "public.outbox_events"
	})
	i.Exec(t, `DROP TRIGGER refuse ON outbox_events`)
	hurry(`count(*) = 0 FROM cdc_relay.unmarked`)
	await.For(t, "the report to end", func() bool { return len(marker.Refused()) == 0 })
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
	if n := unmarked(t, i); n != 0 {
		t.Errorf("%d aren't marked in the end", n)
	}
}

// TestMarkerDoesNotWaitForALockedTable: also on connections that have marked nothing before.
func TestMarkerDoesNotWaitForALockedTable(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	p := newMarker(i)
	ids := i.Insert(t, "x", 3, "a")
	lock, err := i.Connect(t).Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := lock.Exec(t.Context(), `LOCK TABLE outbox_events IN SHARE MODE`); err != nil {
		t.Fatal(err)
	}
	if err := record(t, i, p, complete(ids...)...); err != nil {
		t.Fatalf("record the batch: %v", err)
	}
	if n := database.One[int](t, i.Database, `SELECT count(*) FROM cdc_relay.unmarked`); n != 3 {
		t.Errorf("%d rows are noted, want 3", n)
	}
	if err := lock.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// TestMarkerFollowsChangesOfTheColumn: its type may change while the relay runs.
func TestMarkerFollowsChangesOfTheColumn(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	p := newMarker(i)
	ids := i.Insert(t, "x", 3, "a")
	if err := record(t, i, p, complete(ids[0])...); err != nil {
		t.Fatal(err)
	}
	i.Exec(t, `ALTER TABLE outbox_events DROP COLUMN processed_at`)
	if err := record(t, i, p, complete(ids[1])...); err != nil {
		t.Errorf("record without the column: %v", err)
	}
	if n := database.One[int](t, i.Database, `SELECT count(*) FROM cdc_relay.unmarked`); n != 1 {
		t.Errorf("%d rows are noted, want the one that could not be marked", n)
	}
	i.Exec(t, `ALTER TABLE outbox_events ADD processed_at boolean`)
	if err := record(t, i, p, complete(ids[1], ids[2])...); err != nil {
		t.Errorf("record with a boolean column: %v", err)
	}
	if n := database.One[int](t, i.Database, `SELECT count(*) FROM outbox_events WHERE processed_at`); n != 2 {
		t.Errorf("%d are marked, want 2", n)
	}
	i.Exec(t, `ALTER TABLE outbox_events RENAME TO gone`)
	if err := record(t, i, newMarker(i), complete(ids[0])...); err == nil ||
		!strings.Contains(err.Error(), "does not exist") {
		t.Errorf("record without the table returned %v, want an error that it does not exist", err)
	}
}

// TestMissingDeadLetterMarksNothing: a restore that has removed it may have removed those of other destinations too.
func TestMissingDeadLetterMarksNothing(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	batch := complete(i.Insert(t, "x", 1, "a")...)
	batch[0].Mark, batch[0].LetterID = outbox.MarkAfterLookup, 7
	if err := record(t, i, newMarker(i), batch...); err != nil || unmarked(t, i) != 1 {
		t.Errorf("%d rows are unmarked, with error %v; want 1", unmarked(t, i), err)
	}
}

// keepRetrying runs a retrier until it fails or ctx ends.
func keepRetrying(ctx context.Context, r *checkpoint.Retrier) error {
	for backoff.Sleep(ctx, 5*time.Millisecond) == nil {
		if _, err := r.RunOnce(ctx); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

func TestRetrierLogsOneLineForEachCause(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	i.Insert(t, "x", 1200, "a")
	i.Exec(t, `INSERT INTO cdc_relay.unmarked (outbox_id, reason, attempts, since, next_attempt_at)
		SELECT id, 'locked', 5, now(), now() FROM outbox_events`)
	lock, err := i.Connect(t).Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := lock.Exec(t.Context(), `LOCK TABLE outbox_events IN EXCLUSIVE MODE`); err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	left, err := checkpoint.NewRetrier(checkpoint.RetrierOptions{
		Database: i.Pool, Schema: installed.Schema, Outboxes: outboxtable.Set{i.Table()}, Log: zerolog.New(&log),
	}).RunOnce(t.Context())
	if !left || err != nil {
		t.Errorf("rows are left: %v, error: %v", left, err)
	}
	if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, `"rows":1200`) {
		t.Errorf("want one line with the number of rows, got:\n%.2000s", got)
	}
}
