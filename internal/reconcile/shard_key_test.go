package reconcile_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
	"github.com/cdc-relay/cdc-relay/test/database"
)

func TestBacklogHasTheShardAndAggregateOfTheStream(t *testing.T) {
	t.Parallel()
	for kind, streamed := range map[string]string{"char(8)": "%-8d", "inet": "192.0.2.%d"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			shard := sharding.Shard{Number: 1, Of: 2}
			b := setup(t, func(o *reconcile.Options) { o.Shard = shard })
			b.Exec(t, `DROP TABLE outbox_events; `+numberedTable(timed))
			b.Exec(t, `ALTER TABLE outbox_events ALTER aggregate_id TYPE `+kind+` USING NULL`)
			var got, want []string
			for n := range 16 {
				key := fmt.Sprintf(streamed, n)
				b.Exec(t, `INSERT INTO outbox_events (aggregate_id) VALUES ($1::text::`+kind+`)`, key)
				if shard.Has(key) {
					want = append(want, key)
				}
			}
			if err := b.reconciler.Create(t.Context(), b.replication(t), false); err != nil {
				t.Fatal(err)
			}
			events, err := b.reconciler.Next(t.Context(), 100, 1<<20)
			for _, e := range events {
				got = append(got, e.AggregateID)
			}
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("the backlog has %q, %v; want %q", got, err, want)
			}
		})
	}
}

// A padded type would match no destination.
func TestBacklogTrimsTypesAsTheStreamDoes(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	b.Exec(t, `DROP TABLE outbox_events; `+numberedTable(timed))
	b.Exec(t, `ALTER TABLE outbox_events ALTER aggregate_type TYPE char(20), ALTER event_type TYPE char(20)`)
	b.Exec(t, `INSERT INTO outbox_events (aggregate_type, event_type) VALUES ('order', 'order.paid')`)
	if err := b.reconciler.Create(t.Context(), b.replication(t), false); err != nil {
		t.Fatal(err)
	}
	events, err := b.reconciler.Next(t.Context(), 100, 1<<20)
	if err != nil || len(events) != 1 {
		t.Fatalf("the backlog has %d events, %v; want one", len(events), err)
	}
	if e := events[0]; e.AggregateType != "order" || e.EventType != "order.paid" {
		t.Errorf("the types are %q and %q, want order and order.paid", e.AggregateType, e.EventType)
	}
}

// Another shard goes on parking events while this one looks for rows. Moving them would hide them from a restart.
func TestLaterLettersOfAnotherShardKeepTheirPositions(t *testing.T) {
	t.Parallel()
	shard := sharding.Shard{Number: 1, Of: 2}
	b := setup(t, func(o *reconcile.Options) { o.Shard = shard })
	b.Exec(t, `INSERT INTO cdc_relay.dead_letters (outbox_id, destination, state, reason, commit_lsn, tx_index,
			committed_at, payload_kind)
		SELECT n, 'one', 'DEAD', '', 'FFFF/0', 0, now(), 'json' FROM generate_series(1, 20) n
		WHERE NOT `+shard.Condition("n::text"))
	require(t, b.reconciler.Create(t.Context(), b.replication(t), false))
	const first = `SELECT min(commit_lsn)::text FROM cdc_relay.dead_letters`
	if got := database.One[string](t, b.Database, first); got != "FFFF/0" {
		t.Errorf("the letters are at %s, want FFFF/0", got)
	}
}
