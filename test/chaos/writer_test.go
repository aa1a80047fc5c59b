package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/test/await"
)

// The events of the large transactions.
const (
	bulkEvents   = 540 // They keep a slow destination busy for about ten seconds.
	importEvents = 3 * window
	burstEvents  = window // of the hot aggregate
)

// load is what a writer commits.
type load struct {
	tenant     string
	aggregates int
	every      time.Duration // between small transactions
	isBulk     bool          // The events also go to the slow destinations.
}

var (
	evenLoad = load{tenant: "shop", aggregates: 10, every: 40 * time.Millisecond}
	bulkLoad = load{tenant: "shop", aggregates: 6, every: 500 * time.Millisecond, isBulk: true}
	hotLoad  = load{tenant: "hot", aggregates: 1, every: 150 * time.Millisecond}
	// With few aggregates, an import waits at a slow destination for long enough to be parked.
	importLoad = load{tenant: "importer", aggregates: 30, every: time.Second, isBulk: true}
)

func (w *world) newWriter(l load, random *rand.Rand) *session {
	s := &session{load: l, history: w.history, url: w.server.URL, next: make(map[uuid.UUID]int), random: random}
	for range l.aggregates {
		s.aggregates = append(s.aggregates, uuid.New())
	}
	return s
}

// write writes small transactions until ctx ends, through every outage of the server. It rolls back one in ten.
func (s *session) write(ctx context.Context) {
	repeat(ctx, s.load.every, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.transaction(context.WithoutCancel(ctx), 1+s.random.IntN(6), s.random.IntN(10) == 0)
	})
}

// commit writes one transaction between those of write.
func (s *session) commit(ctx context.Context, events int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.transaction(ctx, events, false)
}

// repeat calls work at a rate until ctx ends.
func repeat(ctx context.Context, every time.Duration, work func()) {
	for ticks := time.Tick(every); ctx.Err() == nil; {
		work()
		select {
		case <-ticks:
		case <-ctx.Done():
		}
	}
}

// session is one writer with aggregates of its own.
type session struct {
	mu         sync.Mutex // held during a transaction
	load       load
	random     *rand.Rand
	history    *history
	url        string
	conn       *pgx.Conn
	aggregates []uuid.UUID
	next       map[uuid.UUID]int
}

// connect waits for the server. It panics if that doesn't come back, because the test has failed by then.
func (s *session) connect(ctx context.Context) *pgx.Conn {
	connected := await.Poll(10*time.Minute, func() bool {
		if s.conn == nil || s.conn.IsClosed() {
			s.conn, _ = pgx.Connect(ctx, s.url)
		}
		return s.conn != nil
	})
	if !connected {
		panic("Postgres has accepted no connection for ten minutes")
	}
	return s.conn
}

// transaction writes one transaction. If the response to COMMIT is lost, it looks up the result.
func (s *session) transaction(ctx context.Context, events int, rollBack bool) {
	conn, began := s.connect(ctx), time.Now()
	written := make(map[string]place)
	numbers := make(map[uuid.UUID]int)
	tx, err := conn.Begin(ctx)
	if err != nil {
		return
	}
	witness := uuid.NewString()
	if _, err := tx.Exec(ctx, `INSERT INTO witnesses VALUES ($1)`, witness); err != nil {
		tx.Rollback(ctx)
		return
	}
	for range events {
		i := s.random.IntN(len(s.aggregates))
		aggregate := s.aggregates[i]
		number := s.next[aggregate] + numbers[aggregate]
		statement := statements[0]
		if s.load.isBulk {
			statement = strings.Replace(statement, "'e'", "'bulk'", 1)
		} else if s.history.several {
			statement = statements[i%len(statements)]
		}
		statement = strings.Replace(statement, "{tenant}", s.load.tenant, 1)
		var id string
		if err := tx.QueryRow(ctx, statement, aggregate, fmt.Sprintf(`{"n": %d}`, number)).Scan(&id); err != nil {
			tx.Rollback(ctx)
			return
		}
		numbers[aggregate]++
		written[id] = place{aggregate, number, s.load.isBulk}
	}
	if rollBack {
		tx.Rollback(ctx)
		s.history.rollBack(written)
		return
	}
	if err := tx.Commit(ctx); err != nil && !s.committed(ctx, witness) {
		return
	}
	for aggregate, n := range numbers {
		s.next[aggregate] += n
	}
	s.history.commit(written, s.position(ctx), began)
}

// statements each insert an event into one outbox and return its id. Every row gets a distinct time, because
// nothing else can order the backlog of a lost slot after a server crash.
var statements = []string{
	`INSERT INTO outbox_events (id, aggregate_type, aggregate_id, event_type, tenant, payload, created_at)
		VALUES (gen_random_uuid(), 'a', $1, 'e', '{tenant}', $2::text::jsonb, clock_timestamp()) RETURNING id::text`,
	`INSERT INTO billing.events (account, body, created_at) VALUES ($1, $2::text, clock_timestamp()) RETURNING id::text`,
	`INSERT INTO tenant_7.events (id, aggregate_id, payload, created_at)
		VALUES (gen_random_uuid(), $1, $2::text::jsonb, clock_timestamp()) RETURNING id::text`,
	`SELECT cdc_relay.emit('e', $2::text::json, 'a', $1::uuid::text)`,
}

// committed looks up a transaction's witness row, for when the result of its COMMIT was lost.
// The transaction id is no help, because it can be reused after a crash.
func (s *session) committed(ctx context.Context, witness string) (yes bool) {
	s.scan(ctx, &yes, `SELECT EXISTS (SELECT FROM witnesses WHERE id = $1)`, witness)
	return yes
}

// position is an LSN after the commit.
func (s *session) position(ctx context.Context) (lsn string) {
	s.scan(ctx, &lsn, `SELECT pg_current_wal_insert_lsn()::text`)
	return lsn
}

// scan repeats a query until it succeeds. It fails only if the connection is lost, and connect waits for the server.
func (s *session) scan(ctx context.Context, result any, query string, args ...any) {
	for s.connect(ctx).QueryRow(ctx, query, args...).Scan(result) != nil {
		s.conn.Close(ctx)
	}
}
