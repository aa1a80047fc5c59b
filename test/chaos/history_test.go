package chaos

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"
)

// history records the committed events, and the LSN by which each must be settled.
type history struct {
	several    bool // there are several outboxes
	mu         sync.Mutex
	places     map[string]place
	rolledBack map[string]bool
	bounds     []bound // in the order of their commits, each until it was seen settled
}

// place is an event's position within its aggregate.
type place struct {
	aggregate uuid.UUID
	number    int
}

// bound says that an event was committed before an LSN.
type bound struct {
	id  string
	lsn string
}

func newHistory() *history {
	return &history{places: make(map[string]place), rolledBack: make(map[string]bool)}
}

// write writes from several sessions until ctx ends, through every outage of the
// server. The channel is closed when all have ended.
func (h *history) write(ctx context.Context, url string, seed, sessions uint64) <-chan struct{} {
	done := make(chan struct{})
	var group errgroup.Group
	for n := range sessions {
		group.Go(func() error {
			s := &session{history: h, url: url, next: make(map[uuid.UUID]int), random: rand.New(rand.NewPCG(seed, 3+n))}
			for range 10 {
				s.aggregates = append(s.aggregates, uuid.New())
			}
			for ctx.Err() == nil {
				s.transaction(context.WithoutCancel(ctx))
				time.Sleep(10 * time.Millisecond) // sets the rate of writes
			}
			return nil
		})
	}
	go func() {
		defer close(done)
		_ = group.Wait() // sessions outlive their errors
	}()
	return done
}

// session is one writer with aggregates of its own.
type session struct {
	random     *rand.Rand
	history    *history
	url        string
	conn       *pgx.Conn
	aggregates []uuid.UUID
	next       map[uuid.UUID]int
}

func (s *session) connect(ctx context.Context) *pgx.Conn {
	for {
		if s.conn != nil && !s.conn.IsClosed() {
			return s.conn
		}
		if conn, err := pgx.Connect(ctx, s.url); err == nil {
			s.conn = conn
			continue
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// transaction writes one transaction, and rolls back one in ten. If the response to COMMIT is lost, it looks up the
// result.
func (s *session) transaction(ctx context.Context) {
	conn := s.connect(ctx)
	rollBack := s.random.IntN(10) == 0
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
	for range 1 + s.random.IntN(6) {
		i := s.random.IntN(len(s.aggregates))
		aggregate := s.aggregates[i]
		number := s.next[aggregate] + numbers[aggregate]
		statement := statements[0]
		if s.history.several {
			statement = statements[i%len(statements)]
		}
		var id string
		if err := tx.QueryRow(ctx, statement, aggregate, fmt.Sprintf(`{"n": %d}`, number)).Scan(&id); err != nil {
			tx.Rollback(ctx)
			return
		}
		numbers[aggregate]++
		written[id] = place{aggregate, number}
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
	s.history.commit(written, s.position(ctx))
}

// statements each insert an event into one outbox and return its id. Every row gets a distinct time, because
// nothing else can order the backlog of a lost slot after a server crash.
var statements = []string{
	`INSERT INTO outbox_events (id, aggregate_type, aggregate_id, event_type, payload, created_at)
		VALUES (gen_random_uuid(), 'a', $1, 'e', $2::text::jsonb, clock_timestamp()) RETURNING id::text`,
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

func (h *history) rollBack(written map[string]place) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for id := range written {
		h.rolledBack[id] = true
	}
}

func (h *history) commit(written map[string]place, lsn string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for id, p := range written {
		delete(h.rolledBack, id) // after a crash a sequence reuses the numbers of unfinished transactions
		h.places[id] = p
		h.bounds = append(h.bounds, bound{id, lsn})
	}
}

// watchConfirmed keeps checking that the slot has not confirmed past an unsettled event. It returns the violations
// when ctx ends.
func (h *history) watchConfirmed(ctx context.Context, url string) <-chan []string {
	found := make(chan []string, 1)
	go func() {
		var violations []string
		s := &session{url: url}
		pause := 100 * time.Millisecond
		if h.several {
			pause = time.Second // looking up deliveries without rows took half of the machine
		}
		for ctx.Err() == nil {
			violations = append(violations, h.checkConfirmed(context.WithoutCancel(ctx), s)...)
			time.Sleep(pause)
		}
		found <- violations
	}()
	return found
}

// checkConfirmed reads the confirmed position and then the rows: every event before the position must be settled. The
// backlog of a recreated slot precedes its position by design, so it is ignored until it is finished.
func (h *history) checkConfirmed(ctx context.Context, s *session) (violations []string) {
	limit := 500
	if h.several {
		limit = 20 // to find one in the delivery log takes longer than by its row
	}
	h.mu.Lock()
	recent := append([]bound(nil), h.bounds[:min(len(h.bounds), limit)]...)
	h.mu.Unlock()
	ids, lsns := make([]string, len(recent)), make([]string, len(recent))
	for i, b := range recent {
		ids[i], lsns[i] = b.id, b.lsn
	}
	conn := s.connect(ctx)
	var confirmed string
	err := conn.QueryRow(ctx, `SELECT min(s.confirmed_flush_lsn)::text FROM cdc_relay.slot_state st
		LEFT JOIN pg_replication_slots s USING (slot_name)
		HAVING count(*) >= coalesce((SELECT number FROM cdc_relay.shards), 1)
		AND bool_and(s.slot_name IS NOT NULL AND st.finished_at IS NOT NULL
		AND s.confirmed_flush_lsn > st.until_lsn)`).Scan(&confirmed)
	if err != nil {
		return nil // no slot, or its backlog is still being sent
	}
	rows, err := conn.Query(ctx, `SELECT u.id, CASE WHEN u.id LIKE '%-%' THEN
		EXISTS (SELECT FROM outbox_events o WHERE o.id = u.id::uuid AND o.processed_at IS NOT NULL) ELSE false END
			OR EXISTS (SELECT FROM cdc_relay.deliveries d WHERE d.outbox_id = u.id)
			OR EXISTS (SELECT FROM cdc_relay.dead_letters d WHERE d.outbox_id = u.id)
			OR EXISTS (SELECT FROM cdc_relay.backlog b WHERE b.outbox_id = u.id)
			OR EXISTS (SELECT FROM cdc_relay.slot_state WHERE finished_at IS NULL)
		FROM unnest($1::text[], $2::text[]) AS u (id, lsn) WHERE u.lsn::pg_lsn <= $3::text::pg_lsn`, ids, lsns, confirmed)
	if err != nil {
		return nil
	}
	settled := make(map[string]bool)
	var id string
	var is bool
	if _, err := pgx.ForEachRow(rows, []any{&id, &is}, func() error {
		settled[id] = true
		if !is {
			violations = append(violations, fmt.Sprintf("%s at %s", id, confirmed))
		}
		return nil
	}); err != nil {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	kept := h.bounds[:0:0]
	for _, b := range h.bounds {
		if !settled[b.id] {
			kept = append(kept, b)
		}
	}
	h.bounds = kept
	return violations
}

func (h *history) missing(r *receiver) int { return len(h.lost(r, math.MaxInt)) }

// lost returns a limited number of committed events that the receiver never accepted.
func (h *history) lost(r *receiver, limit int) (ids []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	for id := range h.places {
		if r.accepted[id] == 0 && len(ids) < limit {
			ids = append(ids, id)
		}
	}
	return ids
}

// verify compares committed with received events. late are replayed dead letters, which are exempt from ordering. It
// returns some out-of-order events, each with the event that overtook it.
func (h *history) verify(t *testing.T, r *receiver, late map[string]bool, maxDuplicates int) (disordered []string) {
	t.Helper()
	lost := h.missing(r)
	h.mu.Lock()
	defer h.mu.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	phantom, outOfOrder, duplicates := 0, 0, 0
	seen := make(map[string]bool)
	last := make(map[uuid.UUID]int)
	lastID := make(map[uuid.UUID]string)
	for _, id := range r.order {
		p, known := h.places[id]
		switch {
		case h.rolledBack[id] || !known:
			if phantom++; phantom <= 5 {
				t.Logf("%s was delivered; rolled back: %t, committed: %t", id, h.rolledBack[id], known)
			}
			continue
		case seen[id]:
			duplicates++
			continue
		}
		seen[id] = true
		if late[id] {
			continue
		}
		if p.number < last[p.aggregate] {
			if outOfOrder++; outOfOrder <= 5 {
				t.Logf("%s, number %d of aggregate %s, arrived after number %d", id, p.number, p.aggregate, last[p.aggregate])
				disordered = append(disordered, id, lastID[p.aggregate])
			}
			continue
		}
		last[p.aggregate], lastID[p.aggregate] = p.number, id
	}
	t.Logf("%d committed, %d rolled back, %d lost, %d phantom, %d out of order, "+
		"%d duplicates (at most %d), %d bad signatures",
		len(h.places), len(h.rolledBack), lost, phantom, outOfOrder, duplicates, maxDuplicates, r.bad)
	if lost+phantom+outOfOrder+r.bad > 0 || duplicates > maxDuplicates {
		t.Error("the received events violate a guarantee")
	}
	return disordered
}
