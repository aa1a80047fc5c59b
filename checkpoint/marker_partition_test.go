package checkpoint_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

// daily returns an outbox with a partition for each day, and the outcomes of ten new rows.
func daily(t *testing.T, days int, key string) (*installed.Installed, []outbox.Outcome) {
	i := installed.Empty(t)
	i.Exec(t, fmt.Sprintf(`CREATE TABLE outbox_events (id uuid DEFAULT gen_random_uuid(), aggregate_type text,
			aggregate_id text, event_type text, payload jsonb DEFAULT '{}', created_at timestamptz NOT NULL DEFAULT now(),
			processed_at timestamptz, PRIMARY KEY (%s)) PARTITION BY RANGE (created_at);
		DO $$ BEGIN FOR n IN 0..%d - 1 LOOP
			EXECUTE format('CREATE TABLE day_%%s PARTITION OF outbox_events FOR VALUES FROM (%%L) TO (%%L)',
				n, current_date - n, current_date - n + 1);
			INSERT INTO outbox_events (created_at, processed_at) VALUES (current_date - n, now());
		END LOOP; END $$`, key, days))
	if err := installed.Init(t.Context(), i.Pool, i.Options, func(provision.Step) {}); err != nil {
		t.Fatal(err)
	}
	var batch []outbox.Outcome
	for n := range 10 {
		row := database.One[[]string](t, i.Database, `INSERT INTO outbox_events (created_at)
			SELECT max(created_at) + make_interval(secs => $1) FROM outbox_events
			RETURNING ARRAY[id::text, created_at::text]`, n)
		batch = append(batch, complete(row[0])...)
		batch[n].Event.Written.Partition = []outbox.KeyValue{{Column: "created_at", Value: row[1]}}
	}
	return i, batch
}

func TestG13MarkReadsOnlyItsPartition(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"id, created_at", "created_at, id"} {
		blocks := make(map[int]int)
		for _, days := range []int{7, 365} {
			i, batch := daily(t, days, key)
			m := newMarker(i)
			mark := func(tx pgx.Tx, batch []outbox.Outcome) {
				if err := m.Record(t.Context(), tx, batch); err != nil {
					t.Fatal(err)
				}
			}
			// A connection's first statement also reads the first block of each index.
			warm := func(tx pgx.Tx) {
				if err := postgres.ContinueByIndex(t.Context(), tx); err != nil {
					t.Fatal(err)
				}
				mark(tx, batch[:9])
			}
			before := i.BlocksRead(t, warm)
			blocks[days] = i.BlocksRead(t, func(tx pgx.Tx) {
				warm(tx)
				mark(tx, batch[9:])
			}) - before
		}
		t.Logf("with the key (%s), a mark reads %v blocks", key, blocks)
		if blocks[365] > 2*blocks[7] {
			t.Errorf("with the key (%s), a mark reads %d blocks of 365 partitions, and %d of 7", key, blocks[365], blocks[7])
		}
	}
}

func TestMarkFindsRowsWithoutTheirPartitionKey(t *testing.T) {
	t.Parallel()
	i, batch := daily(t, 7, "id, created_at")
	i.Exec(t, `UPDATE outbox_events SET created_at = created_at - interval '2 days' WHERE id = $1`, batch[0].Event.ID)
	batch[1].Event.Written.Partition = nil
	batch[2].Event.Written.Partition[0].Column = "dropped"
	batch[3].Event.Written.Partition[0].Column = "event_type"
	if err := record(t, i, newMarker(i), batch[:9]...); err != nil || unmarked(t, i) != 1 {
		t.Errorf("%d rows are left, %v; want 1", unmarked(t, i), err)
	}
	batch[9].Event.Written.Partition[0].Value = "of an earlier type"
	if err := record(t, i, newMarker(i), batch[9]); err != nil || unmarked(t, i) != 0 {
		t.Errorf("%d rows are left, %v; want 0", unmarked(t, i), err)
	}
}

// TestG13MarkIsPlannedOnlyForItsPartition counts locks, because the planner locks each partition that it considers.
func TestG13MarkIsPlannedOnlyForItsPartition(t *testing.T) {
	t.Parallel()
	i, batch := daily(t, 100, "id, created_at")
	m := newMarker(i)
	if err := record(t, i, m, batch[0]); err != nil { // The first mark reads the definition of the table.
		t.Fatal(err)
	}
	for _, outcome := range batch[1:] { // The server may keep the plan of a prepared statement from its sixth call on.
		var locked int
		err := pgx.BeginFunc(postgres.ByIndex(t.Context()), i.Pool, func(tx pgx.Tx) error {
			if err := m.Record(t.Context(), tx, []outbox.Outcome{outcome}); err != nil {
				return err
			}
			return tx.QueryRow(t.Context(), `SELECT count(DISTINCT relation) FROM pg_locks
				WHERE pid = pg_backend_pid() AND relation::regclass::text ~ '^day_\d+$'`).Scan(&locked)
		})
		if err != nil || locked != 1 {
			t.Fatalf("the mark has locked %d partitions, want 1: %v", locked, err)
		}
	}
	if left := unmarked(t, i); left != 0 {
		t.Errorf("%d rows are left", left)
	}
}

func TestG13MarksOfALargeBatchNeedOneLookupEach(t *testing.T) {
	t.Parallel()
	const events = 500
	for _, key := range []string{"id, created_at", "created_at, id"} {
		i, _ := daily(t, 7, key)
		rows := database.One[[][]string](t, i.Database, `WITH added AS (INSERT INTO outbox_events (created_at)
				SELECT current_date + n * interval '1 ms' FROM generate_series(1, $1::int) n RETURNING id, created_at)
			SELECT array_agg(ARRAY[id::text, created_at::text]) FROM added`, events)
		var batch []outbox.Outcome
		for n, row := range rows {
			batch = append(batch, complete(row[0])...)
			batch[n].Event.Written.Partition = []outbox.KeyValue{{Column: "created_at", Value: row[1]}}
		}
		blocks := i.BlocksRead(t, func(tx pgx.Tx) {
			err := errors.Join(postgres.ContinueByIndex(t.Context(), tx), newMarker(i).Record(t.Context(), tx, batch))
			if err != nil {
				t.Fatal(err)
			}
		})
		if blocks > 20*events {
			t.Errorf("with the key (%s), a mark reads %d blocks, want at most 20", key, blocks/events)
		}
	}
}
