package retention_test

import (
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/retention"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

func TestRowsThatSlotPassedAreCounted(t *testing.T) {
	i := installed.New(t)
	ids := i.Insert(t, "x", 3, "a")
	i.Exec(t, `INSERT INTO cdc_relay.dead_letters (outbox_id, destination, state, reason, commit_lsn, tx_index,
		committed_at, payload_kind)
		VALUES ($1, 'a', 'SCHEDULED', '', '0/1', 0, now(), 'json')`, ids[0])
	// A row counts only when all older transactions have ended, also those in the databases of other tests.
	const olderEnded = `SELECT pg_snapshot_xmin(pg_current_snapshot())::text::bigint > max(xmin::text::bigint)
		FROM outbox_events`
	for ticks := time.Tick(10 * time.Millisecond); !database.One[bool](t, i.Database, olderEnded); {
		<-ticks
	}
	keeper := retention.New(options(i))
	look := func(when string, want int64) {
		t.Helper()
		if n, err := retention.CountUnsettled(keeper, t.Context()); err != nil || n != want {
			t.Errorf("%s: %d rows, want %d: %v", when, n, want, err)
		}
	}
	look("at the first look", 0)
	look("while the slot is behind", 0)
	i.Exec(t, `CREATE TABLE flushed ()`) // a commit flushes what was written before it
	i.Exec(t, `SELECT pg_replication_slot_advance($1, pg_current_wal_flush_lsn())`, i.Name)
	look("when the slot has passed them", 2)
}

func TestReplayedRowsAreNotForgotten(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	ids := i.Insert(t, "x", 3, "a")
	i.Exec(t, `UPDATE outbox_events SET created_at = now() - interval '2 days'`)
	i.Exec(t, `INSERT INTO cdc_relay.replays (id, source, from_lsn, until_lsn, rate, total)
		VALUES ('r', 'outbox', '0/1', '0/1', 0, 1)`)
	// The second row reached only one of its destinations, by the stream.
	i.Exec(t, `INSERT INTO cdc_relay.deliveries (outbox_id, replay_id, destination, commit_lsn, tx_index, delivered_at,
		attempts) SELECT *, 'a', '0/1', 0, now() - interval '2 hours', 1 FROM (VALUES ($1, 'r'), ($2, NULL)) v`,
		ids[0], ids[1])
	withoutSlot := options(i)
	withoutSlot.Slots = []string{"none"} // the WAL of other tests would leave the slot too far behind
	for _, when := range []string{"after the replay", "after trimming the log"} {
		if n, err := retention.New(withoutSlot).CountForgotten(t.Context()); err != nil || n != 2 {
			t.Errorf("%s: %d forgotten rows, want 2: %v", when, n, err)
		}
		if err := retention.New(options(i)).Trim(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}
