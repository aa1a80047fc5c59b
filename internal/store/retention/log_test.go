package retention_test

import (
	"testing"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/records"
	"github.com/cdc-relay/cdc-relay/internal/store/retention"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

var ring = records.Ring{Schema: installed.Schema, Retention: time.Hour}

// withExpiredSegment has 100 deliveries that have just expired, and returns their table. The first event has a dead
// letter.
func withExpiredSegment(t *testing.T) (*installed.Installed, string) {
	i := installed.New(t)
	table := "cdc_relay." + ring.SegmentAt(time.Now().Add(-61*time.Minute))
	i.Exec(t, `INSERT INTO `+table+` (outbox_id, destination, commit_lsn, tx_index, delivered_at, attempts)
		SELECT n, 'a', '0/1'::pg_lsn + n, 0, now() - interval '61 minutes', 1 FROM generate_series(1, 100) n`)
	i.Exec(t, `UPDATE `+table+` SET outbox_id = $1 WHERE outbox_id = '1'`, i.Insert(t, "x", 1, "a")[0])
	i.Exec(t, `INSERT INTO cdc_relay.dead_letters (outbox_id, destination, state, reason, commit_lsn, tx_index,
		committed_at, payload_kind) SELECT id, 'b', 'DEAD', '', '0/2', 0, now(), 'json' FROM outbox_events`)
	return i, table
}

func TestSegmentIsTruncatedOnlyIfNothingNeedsIt(t *testing.T) {
	t.Parallel()
	const set = `UPDATE cdc_relay.deliveries SET `
	for name, c := range map[string]struct {
		change, reader string
		left           int
	}{
		"expired":            {},
		"one row is fresh":   {change: set + `delivered_at = now() WHERE outbox_id = '50'`, left: 100},
		"one is unconfirmed": {change: set + `commit_lsn = 'FFFF/0' WHERE outbox_id = '50'`, left: 100},
		"a slot is being made": {
			change: `INSERT INTO cdc_relay.slot_state (slot_name, making) VALUES ('s', true)`, left: 100,
		},
		"pg_dump reads the log": {reader: `BEGIN; LOCK cdc_relay.deliveries IN ACCESS SHARE MODE`, left: 100},
		"an open snapshot":      {reader: `BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1`},
		"rows of two rounds": {
			change: set + `delivered_at = now() - CASE outbox_id WHEN '50' THEN interval '0' ELSE '90 minutes' END`, left: 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			i, table := withExpiredSegment(t)
			i.Exec(t, c.change)
			if _, err := i.Connect(t).Exec(t.Context(), c.reader); err != nil {
				t.Fatal(err)
			}
			if err := retention.New(options(i)).Trim(t.Context()); err != nil {
				t.Fatal(err)
			}
			left := database.One[int](t, i.Database, `SELECT count(*) FROM cdc_relay.deliveries`)
			isEmpty := database.One[bool](t, i.Database, `SELECT pg_relation_size($1::text) = 0`, table)
			if left != c.left || isEmpty != (left == 0) {
				t.Errorf("%d rows are left, want %d; the file is empty: %t", left, c.left, isEmpty)
			}
			traces, want := database.One[string](t, i.Database, `SELECT concat((SELECT lsn FROM cdc_relay.trimmed
				WHERE what = 'deliveries'), (SELECT ' ' || destination FROM cdc_relay.settled WHERE state = 'DELIVERED'))`), ""
			if left < 100 {
				want = "0/66 a"
			}
			if traces != want {
				t.Errorf("trimmed and settled have %q, want %q", traces, want)
			}
		})
	}
}

// LOCK, ALTER and TRUNCATE take the table deliveries first, and then its segments.
func TestRotationDoesNotDeadlockWithAUsersLock(t *testing.T) {
	t.Parallel()
	i, _ := withExpiredSegment(t)
	cleaner := retention.New(options(i))
	for range 10 { // Postgres keeps the plan of a repeated statement, and then takes the locks in another way.
		i.Exec(t, `BEGIN; LOCK TABLE ONLY cdc_relay.deliveries`)
		trimmed := make(chan error, 1)
		go func() { trimmed <- cleaner.Trim(t.Context()) }()
		await.For(t, "the cleaner to wait for the lock", func() bool {
			return database.One[bool](t, i.Database, `SELECT EXISTS (SELECT FROM pg_locks
				WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid)))`)
		})
		i.Exec(t, `LOCK TABLE cdc_relay.deliveries NOWAIT; COMMIT`)
		if err := <-trimmed; err != nil {
			t.Fatal(err)
		}
	}
}

func TestRowOfATruncatedSegmentCostsLittleWAL(t *testing.T) {
	t.Parallel()
	i, table := withExpiredSegment(t)
	if err := retention.New(options(i)).Trim(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, table := range []string{table, "cdc_relay." + ring.SegmentAt(time.Now())} {
		plan := database.One[[]map[string]any](t, i.Database, `EXPLAIN (ANALYZE, WAL, FORMAT JSON) INSERT INTO `+table+`
			(outbox_id, destination, commit_lsn, tx_index, delivered_at, attempts)
			SELECT gen_random_uuid(), 'a', '0/1', n, now(), 1 FROM generate_series(1, 1000) n`)
		if bytes := plan[0]["Plan"].(map[string]any)["WAL Bytes"].(float64) / 1000; bytes > 300 {
			t.Errorf("a row of %s writes %.0f bytes of WAL", table, bytes)
		}
	}
}

func TestUsersTriggerAndPublicationStillGetTheRows(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	for _, step := range []struct{ change, want string }{
		{``, "deliveries_1"},
		{`CREATE PUBLICATION warehouse FOR TABLE ONLY cdc_relay.deliveries`, "deliveries"},
		{`ALTER PUBLICATION warehouse SET TABLE cdc_relay.deliveries`, "deliveries_1"},
		{`CREATE TRIGGER own BEFORE INSERT ON cdc_relay.deliveries EXECUTE FUNCTION tsvector_update_trigger()`, "deliveries"},
	} {
		i.Exec(t, step.change)
		if got, err := ring.Target(t.Context(), i.Pool, "deliveries_1"); err != nil || got != `"cdc_relay".`+step.want {
			t.Errorf("after %q the rows go to %s, %v; want %s", step.change, got, err, step.want)
		}
	}
}

func TestOnlyALockedTableOfTheLogCanBeEmptied(t *testing.T) {
	t.Parallel()
	i, table := withExpiredSegment(t)
	for _, statement := range []string{
		`SELECT cdc_relay.empty_log('` + table + `')`, `LOCK outbox_events; SELECT cdc_relay.empty_log('outbox_events')`,
	} {
		if _, err := i.Conn.Exec(t.Context(), statement); postgres.Code(err) != pgerrcode.InsufficientPrivilege {
			t.Errorf("%s: got %v", statement, err)
		}
	}
}
