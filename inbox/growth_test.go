package inbox

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cdc-relay/cdc-relay/inbox/internal/schedule"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// fill inserts n events. entity is an SQL expression, in which n numbers them.
func (w *processorFixture) fill(t *testing.T, n int, status Status, entity string) {
	t.Helper()
	w.Exec(t, `ALTER TABLE webhook_inbox SET (autovacuum_enabled = false)`)
	w.Exec(t, `INSERT INTO webhook_inbox (id, partner_name, partner_event_id, payload, status, entity_key, processed_at)
		SELECT gen_random_uuid(), 'hub', gen_random_uuid(), jsonb_build_object('text', repeat('x', 300)), $2::text,
			`+entity+`, CASE WHEN $2 = 'PROCESSED' THEN localtimestamp END
		FROM generate_series(1, $1) n`, n, string(status))
}

func (w *processorFixture) processorOn(t *testing.T, db Database) *Processor {
	t.Helper()
	o := w.o
	o.Database = db
	p, err := NewProcessor(o)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// betweenSweeps is a scheduler whose clock begins at the zero time, and goes back after each claim. So only its first
// look sweeps, or reads late commits.
type betweenSweeps struct {
	*scheduler
	table  postgresTable
	behind time.Duration
}

func newBetweenSweeps(p *Processor) *betweenSweeps {
	s := new(betweenSweeps)
	now := func() time.Time { return time.Time{}.Add(-s.behind) }
	s.scheduler = newScheduler(&s.table, p.health, p.routes.Load, p.o.Workers, now)
	return s
}

// processNext processes n events as Run does between two sweeps.
func processNext(t *testing.T, p *Processor, s *betweenSweeps, n int) {
	t.Helper()
	s.table.p = p
	for n > 0 {
		claims, err := s.claim(t.Context())
		if err != nil || len(claims) == 0 {
			t.Fatalf("claimed nothing with %d events to go: %v", n, err)
		}
		s.behind += time.Hour
		for _, c := range claims {
			p.attempt(t.Context(), c)
			s.Finished(c.place)
			n--
		}
	}
}

// The plans must hold whatever the statistics say, because a backlog arrives faster than autovacuum.
func TestEventCostsTheSameWithALongBacklog(t *testing.T) {
	t.Parallel()
	const backlog, measured, perEvent = 6000, 21, 400
	for name, entity := range map[string]string{"one entity": `'hot'`, "many entities": `'order-' || n`} {
		for _, statistics := range []string{"none", "outdated", "current"} {
			t.Run(name+", statistics "+statistics, func(t *testing.T) {
				t.Parallel()
				w := newProcessorFixture(t)
				w.fill(t, 1000, Processed, `'old-' || n`)
				if statistics == "outdated" {
					w.Exec(t, `VACUUM ANALYZE webhook_inbox`)
				}
				w.fill(t, backlog, Pending, entity)
				if statistics == "current" {
					w.Exec(t, `ANALYZE webhook_inbox`)
				}
				p := w.processor(t)
				first := w.BlocksRead(t, func(tx pgx.Tx) { processNext(t, w.processorOn(t, tx), newBetweenSweeps(p), 1) })
				from := newBetweenSweeps(p)
				processNext(t, w.processorOn(t, w.pool), from, 1)
				next := w.BlocksRead(t, func(tx pgx.Tx) { processNext(t, w.processorOn(t, tx), from, measured) })
				t.Logf("the first search read %d blocks, and each further event %d", first, next/measured)
				if first > 8*backlog || next > measured*perEvent {
					t.Errorf("want at most %d and %d blocks", 8*backlog, perEvent)
				}
			})
		}
	}
}

func TestMessageCostsTheSameWithALongBacklogOfItsEntity(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.fill(t, 6000, Pending, `'hot'`)
	w.Exec(t, `UPDATE webhook_inbox SET next_attempt_at = $1 WHERE seq = 1`, w.o.Now().Add(time.Minute))
	id := database.One[string](t, w.Database, `SELECT id::text FROM webhook_inbox WHERE seq = 5000`)
	blocks := w.BlocksRead(t, func(tx pgx.Tx) {
		again, err := w.processorOn(t, tx).ProcessEvent(t.Context(), id)
		if err != nil || !again.Equal(w.o.Now().Add(time.Minute)) {
			t.Errorf("the message waits until %v: %v", again, err)
		}
	})
	if blocks > 60 {
		t.Errorf("the message read %d blocks", blocks)
	}
}

func TestClaimSkipsEventsThatAnOldSnapshotStillSees(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.fill(t, 6000, Pending, `NULL`)
	if _, err := w.Connect(t).Exec(t.Context(), `BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1`); err != nil {
		t.Fatal(err)
	}
	w.Exec(t, `UPDATE webhook_inbox SET status = 'PROCESSED' WHERE seq <= 5000; ANALYZE webhook_inbox`)
	w.o.Workers = 1
	from := newBetweenSweeps(w.processor(t))
	processNext(t, w.processorOn(t, w.pool), from, 1)
	blocks := w.BlocksRead(t, func(tx pgx.Tx) {
		from.table.p = w.processorOn(t, tx)
		if claims, err := from.claim(t.Context()); err != nil || len(claims) != 1 {
			t.Errorf("claimed %d events: %v", len(claims), err)
		}
	})
	if blocks > 60 {
		t.Errorf("the claim read %d blocks", blocks)
	}
}

func TestTrimAndListsReadNoMoreWithManyStoredEvents(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.o.Retention = time.Hour
	w.fill(t, 10_000, Processed, `NULL`)
	w.fill(t, 1, "CUSTOM", `NULL`)
	w.Exec(t, `UPDATE webhook_inbox SET status = NULL WHERE seq = 9999; ANALYZE webhook_inbox`)
	for name, do := range map[string]func(pgx.Tx) error{
		"trim": func(tx pgx.Tx) error { return w.processorOn(t, tx).Trim(t.Context()) },
		"list": func(tx pgx.Tx) error {
			found, err := NewManager(tx, w.tables).List(t.Context(), Filter{Newest: true, Partner: "hub"}, 3)
			if err == nil && (len(found) != 3 || found[0].Seq != 10_001 || found[2].Seq != 9999) {
				return fmt.Errorf("listed %+v", found)
			}
			return err
		},
		"latest": func(tx pgx.Tx) error {
			seq, err := NewManager(tx, w.tables).Latest(t.Context())
			if err == nil && seq != 10_001 {
				return fmt.Errorf("the latest is %d", seq)
			}
			return err
		},
	} {
		blocks := w.BlocksRead(t, func(tx pgx.Tx) {
			if err := do(tx); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
		if blocks > 60 {
			t.Errorf("%s read %d blocks of a table with more than 500", name, blocks)
		}
	}
}

func TestTrimPassesOldEventsThatWereProcessedLate(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.o.Retention = time.Hour
	w.fill(t, 4*trimBatch, Processed, `NULL`)
	w.Exec(t, `UPDATE webhook_inbox SET received_at = received_at - interval '2 hours',
		processed_at = CASE WHEN seq > $1 THEN processed_at - interval '2 hours' ELSE processed_at END`, trimBatch+1)
	if err := w.processorOn(t, w.pool).Trim(t.Context()); err != nil {
		t.Fatal(err)
	}
	if n := database.One[int](t, w.Database, `SELECT count(*) FROM webhook_inbox`); n != trimBatch+1 {
		t.Errorf("%d events are left, want %d", n, trimBatch+1)
	}
}

// rowCounter counts the rows that its queries return.
type rowCounter struct {
	*pgxpool.Pool
	rows atomic.Int64
}

func (c *rowCounter) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	rows, err := c.Pool.Query(ctx, sql, args...)
	return countedRows{rows, &c.rows}, err
}

type countedRows struct {
	pgx.Rows
	count *atomic.Int64
}

func (r countedRows) Next() bool {
	hasRow := r.Rows.Next()
	if hasRow {
		r.count.Add(1)
	}
	return hasRow
}

func TestG13WebhookReadsNoEventsThatAreDeferred(t *testing.T) {
	t.Parallel()
	const deferred, webhooks = 20_000, 20
	w := newProcessorFixture(t)
	w.fill(t, deferred, Deferred, `'old-' || n`)
	w.Exec(t, `UPDATE webhook_inbox SET next_attempt_at = $1`, w.o.Now().Add(time.Hour))
	db := &rowCounter{Pool: w.pool}
	w.o.Poll = time.Hour
	p := w.processorOn(t, db)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { _ = p.Run(ctx) })
	// The first look and the first sweep share one chunk.
	await.For(t, "the first sweep", func() bool { return db.rows.Load() >= 2*deferred-schedule.Chunk })
	before := db.rows.Load()
	for n := range webhooks {
		w.store(t, fmt.Sprint(n), "paid", fmt.Sprint("order-", n), `{}`)
		p.NoteStored()
		w.awaitStatus(t, fmt.Sprint(n), "PROCESSED APPLIED")
	}
	if read := db.rows.Load() - before; read > 10*webhooks {
		t.Errorf("%d webhooks have caused %d rows to be read", webhooks, read)
	}
}

func TestG13BacklogsOfManyPartnersAreReadInOnePass(t *testing.T) {
	t.Parallel()
	blocks := make(map[int]int)
	for _, partners := range []int{30, 300} {
		w := newProcessorFixture(t)
		// Each tenth partner's handler is down, and the first has a long backlog.
		w.Exec(t, `INSERT INTO webhook_inbox (id, partner_name, partner_event_id, payload, status, received_at, history)
			SELECT gen_random_uuid(), partner, n, '{}', 'PENDING', $2::timestamptz - partner * interval '1 s',
				CASE WHEN partner % 10 = 0 THEN jsonb_build_array(jsonb_build_object('what', $3::text, 'at', $4::text,
					'no_connection', true)) ELSE '[]' END
			FROM generate_series(1, 500) n, generate_series(1, $1::int) partner WHERE n <= 80 OR partner = 1 ORDER BY n`,
			partners, w.o.Now(), unreachable, w.o.Now().Format(time.RFC3339))
		from := map[string]int64{"idle": 0}
		for n := range partners {
			from[fmt.Sprint(n+1)] = 0
		}
		blocks[partners] = w.BlocksRead(t, func(tx pgx.Tx) {
			all, err := NewManager(tx, w.tables).Backlogs(t.Context(), from, w.o.Now())
			if err != nil || !all["idle"].Since.IsZero() {
				t.Fatalf("the idle partner has %+v: %v", all["idle"], err)
			}
			for n := 1; n <= partners; n++ {
				b := all[fmt.Sprint(n)]
				if w.o.Now().Sub(b.Since) != time.Duration(n)*time.Second || b.DownSince.IsZero() == (n%10 == 0) {
					t.Fatalf("partner %d has %+v", n, b)
				}
			}
		})
	}
	t.Logf("blocks by the number of partners: %v", blocks)
	if blocks[300] > 15*blocks[30] {
		t.Error("want at most 15 times the blocks for ten times the partners")
	}
}
