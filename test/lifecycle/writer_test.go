package lifecycle

import (
	"context"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
)

// The writer is fast while an episode waits for it, and slow during actions, which take long on a busy machine.
const (
	writeInterval = 25 * time.Millisecond
	slowdown      = 5
)

// Every seventh turn is delayed, by these times in turn. The short ones end during later actions.
var delays = []time.Duration{200 * time.Millisecond, longDelay, time.Second, 4 * time.Second}

const longDelay = 24 * time.Hour

// The tenants of the application.
const acme, globex = "acme", "globex"

// zone is the time zone of the application's connection, compared with that of the database.
type zone int

const (
	behind zone = iota - 1
	sameZone
	ahead
)

func (z zone) setSQL() string {
	name := map[zone]string{behind: "'America/Los_Angeles'", sameZone: "DEFAULT", ahead: "'Europe/Berlin'"}[z]
	return "SET LOCAL TIME ZONE " + name
}

// writer is the application. It writes to the outboxes in turn, and rolls some transactions back.
type writer struct {
	history *history

	// mu is held during a transaction. An action holds it to change the fields, or to keep the application waiting.
	mu           sync.Mutex
	conn         *pgx.Conn
	outboxes     []kind
	secondTenant bool
	zone         zone
	partition    int
	turns        int
	goal         int // the turn that the episode waits for
}

func (w *writer) run(ctx context.Context) {
	ticks := time.Tick(writeInterval)
	for tick := 0; ; tick++ {
		select {
		case <-ticks:
			w.hold(func() {
				if w.turns < w.goal || tick%slowdown == 0 {
					w.takeTurn()
				}
			})
		case <-ctx.Done():
			return
		}
	}
}

// takeTurn requires mu.
func (w *writer) takeTurn() {
	w.turns++
	if len(w.outboxes) == 0 {
		return
	}
	// Few aggregates, so that even a short fault meets several events of each.
	ev := &event{kind: w.outboxes[w.turns%len(w.outboxes)], aggregate: w.turns / len(w.outboxes) % 3, tenant: acme}
	if ev.aggregate == 2 && (ev.kind != pattern || w.secondTenant) {
		ev.aggregate, ev.tenant = 3, globex
	}
	ev.rolledBack, ev.isJob = w.turns%17 == 0, w.turns%11 == 0
	if w.turns%7 == 0 && ev.kind.hasDelays() {
		ev.deliverAt = time.Now().Add(delays[w.turns/7%len(delays)]).Truncate(time.Microsecond)
	}
	w.write(ev)
}

// write requires mu. The history gets the event first, because it can arrive before the commit returns.
func (w *writer) write(ev *event) {
	ev.zone = w.zone
	if !ev.isAttached {
		ev.partition = w.partition
	}
	w.history.add(ev)
	if err := w.transact(ev); err != nil {
		w.history.mu.Lock()
		defer w.history.mu.Unlock()
		w.history.violate(ruleWritable, "%s: %v", ev, err)
	}
}

func (w *writer) transact(ev *event) error {
	ctx := context.Background()
	results, err := w.conn.PgConn().Exec(ctx, "BEGIN; "+w.zone.setSQL()+"; "+ev.insertSQL()).ReadAll()
	if err != nil {
		return err
	}
	end := "COMMIT"
	switch {
	case ev.rolledBack:
		end = "ROLLBACK"
	case ev.kind == transient:
		end = "DELETE FROM " + ev.table() + "; COMMIT"
	}
	w.history.setID(ev, string(results[len(results)-1].Rows[0][0]))
	_, err = w.conn.Exec(ctx, end)
	return err
}

// hold calls f between two transactions.
func (w *writer) hold(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// probe commits an event of a new aggregate, which therefore waits for no other.
func (w *writer) probe(k kind) *event { return w.commit(event{kind: k}) }

// commit is probe for an event with further properties.
func (w *writer) commit(ev event) *event {
	w.hold(func() {
		ev.tenant, ev.aggregate = acme, 1000+w.history.count()
		w.write(&ev)
	})
	return &ev
}

// awaitWrites waits until each outbox has got an event of each aggregate, and at least eight turns have passed.
func (e *episode) awaitWrites() {
	w := e.writer
	w.hold(func() { w.goal = w.turns + max(8, 3*len(w.outboxes)) })
	e.await(ruleWritable, "the application's next events", func() (done bool) {
		w.hold(func() { done = w.turns >= w.goal })
		return done
	})
}
