package reconcile_test

import (
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/store/retention"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

func (b *bundle) countOld(t *testing.T, change func(*reconcile.Options)) int64 {
	t.Helper()
	found, err := b.another(change).CountUnsettled(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return found.Old
}

func TestOldUnsettledRowsAreCounted(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	ids := b.Insert(t, "x", 7, "a")
	if n := b.countOld(t, nil); n != 0 {
		t.Errorf("%d fresh rows are old", n)
	}
	b.Exec(t, `UPDATE outbox_events SET created_at = now() - interval '2 days'`)
	b.Exec(t, `UPDATE outbox_events SET processed_at = now() WHERE id::text = $1`, ids[0])
	b.Exec(t, `INSERT INTO cdc_relay.unmarked (outbox_id, reason, since, next_attempt_at)
		VALUES ($1, 'locked', now(), now())`, ids[1])
	b.letter(t, ids[2], "a", "DEAD")
	b.Exec(t, `INSERT INTO cdc_relay.skipped (outbox_id) VALUES ($1)`, ids[3])
	b.Exec(t, `INSERT INTO cdc_relay.backlog (seq, outbox_id) VALUES (0, $1)`, ids[4])
	for name, c := range map[string]struct {
		change func(*reconcile.Options)
		want   int64
	}{
		"by default":     {nil, 2},
		"without marks":  {func(o *reconcile.Options) { o.Outboxes[0].Marked = false }, 0},
		"without an age": {func(o *reconcile.Options) { o.Outboxes[0].Forgotten = 0 }, 0},
	} {
		if n := b.countOld(t, c.change); n != c.want {
			t.Errorf("%s: %d rows are old, want %d", name, n, c.want)
		}
	}
}

func TestLargeTablesAreCountedInParts(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	b.Exec(t, `INSERT INTO outbox_events (id, payload, created_at, processed_at)
		SELECT gen_random_uuid(), '{}', now() - interval '2 days', CASE WHEN n % 10 < 7 THEN now() END
		FROM generate_series(1, 1000) n`)
	const size = 8192
	parts, err := catalog.Parts(t.Context(), b.Pool, b.Table().Name, "o.processed_at IS NULL", size, 0)
	if len(parts) < 5 {
		t.Fatalf("%d parts: %v", len(parts), err)
	}
	if n := b.countOld(t, func(o *reconcile.Options) { o.Part = size }); n != 300 {
		t.Errorf("%d rows are old, want 300", n)
	}
}

func TestReplayedRowsAreSettled(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	b := &bundle{Installed: i}
	ids := i.Insert(t, "x", 3, "a")
	i.Exec(t, `UPDATE outbox_events SET created_at = now() - interval '2 days'`)
	i.Exec(t, `INSERT INTO cdc_relay.replays (id, source, from_lsn, until_lsn, rate, total, created_at)
		VALUES ('r', 'outbox', '0/1', '0/1', 0, 1, now() - interval '3 hours')`)
	i.Exec(t, `INSERT INTO cdc_relay.outboxes (source, table_oid, name, system_id, horizon)
		SELECT 'table:public.outbox_events', 'outbox_events'::regclass, '', max(id), pg_current_xact_id()::text::bigint
		FROM cdc_relay.systems`)
	// The second row reached only one of its destinations, by the stream.
	i.Exec(t, `INSERT INTO cdc_relay.deliveries (outbox_id, replay_id, destination, commit_lsn, tx_index, delivered_at,
		attempts) SELECT *, 'a', '0/1', 0, now() - interval '2 hours', 1 FROM (VALUES ($1, 'r'), ($2, NULL)) v`,
		ids[0], ids[1])
	cleaner := retention.New(retention.Options{
		Database: i.Pool, Schema: installed.Schema, Slots: []string{i.Name}, DeliveryLog: time.Hour,
		Outboxes: outboxtable.Set{i.Table()},
	})
	for _, when := range []string{"after the replay", "after trimming the log"} {
		if n := b.countOld(t, nil); n != 2 {
			t.Errorf("%s: %d rows are old, want 2", when, n)
		}
		if err := cleaner.Trim(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}
