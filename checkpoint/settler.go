package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/lib/streak"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
)

// Recorder writes its part of a settle batch within the batch's transaction. Record may be called again with the same
// batch, or a part of it, when the transaction did not commit.
type Recorder interface {
	Record(ctx context.Context, tx pgx.Tx, batch []outbox.Outcome) error
}

// Database begins the settle transactions. A *postgres.Pool is one.
type Database interface {
	Begin(ctx context.Context) (pgx.Tx, error)
}

// SettlerOptions configure a Settler.
type SettlerOptions struct {
	Database  Database
	Schema    string // of the relay's tables
	Recorders []Recorder
	Term      *slotstate.Term          // Nothing is recorded after its end. It may be nil.
	History   History                  // may be nil
	Erased    func(*outbox.Event) bool // reports whether an event's content must not be stored; may be nil
	Outcomes  <-chan outbox.Outcome
	Settled   func(batch []outbox.Outcome, events []outbox.Position) // called after each commit
	// Wrote is called after each transaction, and may be nil.
	Wrote     func(took time.Duration, outcomes int, err error)
	BatchSize int           // maximum outcomes in a transaction
	MaxDelay  time.Duration // how long a batch waits for more outcomes
	// Linger lets a batch wait longer than MaxDelay, as long as nothing waits for the batch. A transaction costs Postgres
	// about as much as marking dozens of rows.
	Linger time.Duration
	// IsAwaited reports whether the stream waits for events to be settled. It is needed only with Linger.
	IsAwaited func() bool
	Log       zerolog.Logger
}

// Settler records outcomes, each batch in one transaction, and reports the events whose deliveries are all recorded.
// Run is its only goroutine.
//
// The Settler retries a failed batch until the write succeeds or the context ends. Meanwhile the batch is not reported,
// so nothing is confirmed, the window fills and reading stops.
//
// If the server refuses a batch for its data, the batch is split until the refused outcome is isolated. The Settler
// retries that outcome with growing waits, and records the others.
type Settler struct {
	options    SettlerOptions
	completion *Completion
	isolated   []isolatedOutcome
	writing    chan struct{} // full during a write
	streak     streak.Streak

	recordingSince atomic.Pointer[time.Time] // nil between two transactions

	mu    sync.Mutex
	stall Stall
}

// isolatedOutcome is an outcome that can't be recorded, though others can.
type isolatedOutcome struct {
	outcome  outbox.Outcome
	failures int
	next     time.Time
}

// Stall says since when outcomes could not be recorded, and why. Its zero value means that all are recorded.
type Stall struct {
	Since  time.Time
	Reason error
}

const (
	// isolatedInterval is how soon isolated outcomes get another transaction if no outcome arrives.
	isolatedInterval = 200 * time.Millisecond
	// maxIsolated bounds the isolated outcomes. If there are more, the cause is probably not their data.
	maxIsolated = 64
	// slowAfter is how long a settle transaction may take until it counts as a stall.
	slowAfter = 8 * time.Second

	settlingTask   = "record the outcomes of deliveries"
	settlingFailed = "settling failed; nothing is confirmed until it succeeds"
)

var errSlow = errors.New("a settle transaction does not end; it may wait for a lock or for a synchronous standby")

// NewSettler returns a Settler that has settled nothing.
func NewSettler(o SettlerOptions) *Settler {
	return &Settler{options: o, completion: NewCompletion(), writing: make(chan struct{}, 1)}
}

// Stalled returns since when outcomes could not be recorded.
func (s *Settler) Stalled() Stall {
	s.mu.Lock()
	defer s.mu.Unlock()
	if began := s.recordingSince.Load(); s.stall.Reason == nil && began != nil && time.Since(*began) > slowAfter {
		return Stall{Since: *began, Reason: errSlow}
	}
	return s.stall
}

// setStall sets the reason of the stall; nil ends it.
func (s *Settler) setStall(reason error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if reason == nil {
		s.stall = Stall{}
		return
	}
	s.stall = Stall{Since: cmp.Or(s.stall.Since, time.Now()), Reason: reason}
}

// Run settles until the channel of outcomes is closed and everything in it is recorded, or until ctx or the term ends.
func (s *Settler) Run(ctx context.Context) error {
	batch := make([]outbox.Outcome, 0, s.options.BatchSize)
	for {
		batch, more := s.collect(ctx, batch[:0])
		if len(batch) > 0 {
			if err := s.settle(ctx, batch); err != nil {
				return err
			}
			clear(batch)
		}
		if err := s.retryIsolated(ctx); err != nil {
			return err
		}
		if !more && (len(s.isolated) == 0 || ctx.Err() != nil) {
			return ctx.Err()
		}
	}
}

// collect waits for the first outcome, and then for further ones. more is false when no outcome will follow.
func (s *Settler) collect(ctx context.Context, batch []outbox.Outcome) (_ []outbox.Outcome, more bool) {
	var deadline <-chan time.Time
	if len(s.isolated) > 0 {
		deadline = time.After(isolatedInterval)
	}
	var lingerUntil time.Time
	for len(batch) < s.options.BatchSize {
		select {
		case next, open := <-s.options.Outcomes:
			if !open {
				if len(batch) == 0 && len(s.isolated) > 0 {
					_ = backoff.Sleep(ctx, isolatedInterval) // Run checks ctx.
				}
				return batch, false
			}
			if len(batch) == 0 {
				deadline, lingerUntil = time.After(s.options.MaxDelay), time.Now().Add(s.options.Linger)
			}
			if !mayLinger(next) || len(batch) >= lingerRows {
				lingerUntil = time.Time{}
			}
			batch = append(batch, next)
		case <-deadline:
			if !time.Now().Before(lingerUntil) || s.options.IsAwaited() {
				return batch, true
			}
			deadline = time.After(s.options.MaxDelay)
		case <-ctx.Done():
			return batch, false
		}
	}
	return batch, true
}

// lingerRows is the size from which a batch stops lingering. Its transaction is then a small part of its cost, and a
// larger batch would keep a processor from deliveries for longer.
const lingerRows = 100

// mayLinger reports whether only the watermark and the row's mark wait for an outcome. The next delivery of a lane
// waits until a parked event is recorded, and a replay reads on only after its deliveries are.
func mayLinger(o outbox.Outcome) bool {
	if o.Kind == outbox.KindClaimed {
		return o.Result == outbox.Delivered && o.Parking.HasReserve
	}
	return o.Kind == outbox.KindStream && (o.Result == outbox.Delivered || o.Result == outbox.Unmatched)
}

// settle writes a batch, whole or in parts, and retries until that succeeds or ctx ends.
func (s *Settler) settle(ctx context.Context, batch []outbox.Outcome) error {
	parts := [][]outbox.Outcome{batch}
	for failures := 0; len(parts) > 0; {
		part := parts[0]
		err := s.write(ctx, part)
		splits := isDataError(err) && len(s.isolated) < maxIsolated
		switch {
		case err == nil:
			s.streak.Succeeded(s.options.Log, settlingTask)
			failures, parts = 0, parts[1:]
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, slotstate.ErrTermEnded):
			return err
		case postgres.IsOutsideEncoding(err) && escapeTexts(part):
		case splits && len(part) > 1:
			half := len(part) / 2
			parts = append([][]outbox.Outcome{part[:half], part[half:]}, parts[1:]...)
		case splits:
			s.isolate(part[0], err)
			parts = parts[1:]
		default:
			s.setStall(err)
			line := s.streak.Failed(s.options.Log.Error(), settlingTask)
			if err := logAndWait(ctx, line, settlingFailed, failures, err); err != nil {
				return err
			}
			failures++
		}
	}
	if len(s.isolated) == 0 {
		s.setStall(nil)
	}
	return nil
}

// isDataError reports whether the server refuses the data of a transaction, so that a part of it may succeed.
// https://www.postgresql.org/docs/current/errcodes-appendix.html
func isDataError(err error) bool {
	code := postgres.Code(err)
	switch code[:min(2, len(code))] {
	// data, integrity, triggered change, check option, limits, errors raised by functions
	case "22", "23", "27", "44", "54", "P0", "38", "39":
		return true
	}
	return false
}

// isolate schedules an outcome for a transaction of its own.
func (s *Settler) isolate(o outbox.Outcome, err error) {
	s.options.Log.Error().Err(err).Str("event_id", o.Event.ID).Str("destination", o.Destination).
		Stringer("lsn", o.Event.Position).
		Msg("could not record the outcome of a delivery; " +
			"the slot stays before its event until that succeeds; other events continue")
	i := isolatedOutcome{outcome: o}
	s.postpone(&i, err)
	s.isolated = append(s.isolated, i)
}

// postpone schedules the next attempt to record an outcome. The waits double up to a minute.
func (s *Settler) postpone(i *isolatedOutcome, err error) {
	s.setStall(fmt.Errorf("event %s at %s: %w", i.outcome.Event.ID, i.outcome.Destination, err))
	i.next = time.Now().Add(min(time.Second<<min(i.failures, 6), time.Minute))
	i.failures++
}

// retryIsolated tries to record the isolated outcomes that are due.
func (s *Settler) retryIsolated(ctx context.Context) error {
	if len(s.isolated) == 0 {
		return nil
	}
	var left []isolatedOutcome
	for _, i := range s.isolated {
		if !time.Now().Before(i.next) && ctx.Err() == nil {
			err := s.write(ctx, []outbox.Outcome{i.outcome})
			if err == nil {
				continue
			}
			s.postpone(&i, err)
		}
		left = append(left, i)
	}
	s.isolated = left
	if len(left) == 0 {
		s.setStall(nil)
	}
	return ctx.Err()
}

// logAndWait logs an error and waits, longer after more failures.
func logAndWait(ctx context.Context, line *zerolog.Event, message string, failures int, err error) error {
	wait := backoff.Wait(100*time.Millisecond, 10*time.Second, failures)
	line.Err(err).Dur("retry_in", wait).Msg(message)
	return backoff.Sleep(ctx, wait)
}

// write writes a part of a batch in one transaction and reports it.
func (s *Settler) write(ctx context.Context, part []outbox.Outcome) error {
	s.writing <- struct{}{}
	defer func() { <-s.writing }()
	s.erase(part)
	events, commit := s.completion.Add(part)
	began := time.Now()
	tx, err := s.record(ctx, part)
	for errors.Is(err, errMarksWithheld) {
		tx, err = s.record(ctx, part)
	}
	s.countWrite(began, part, err)
	if err != nil && (tx.xid == nil || !s.awaitCommitted(ctx, tx, part)) {
		return err
	}
	commit()
	s.options.Settled(part, events)
	return nil
}

func (s *Settler) countWrite(began time.Time, part []outbox.Outcome, err error) {
	if s.options.Wrote != nil && !errors.Is(err, slotstate.ErrTermEnded) {
		s.options.Wrote(time.Since(began), len(part), err)
	}
}

// record runs the recorders in one transaction. It returns the transaction's id if the transaction reached its COMMIT.
func (s *Settler) record(ctx context.Context, part []outbox.Outcome) (t transactionID, err error) {
	began := time.Now()
	s.recordingSince.Store(&began)
	defer s.recordingSince.Store(nil)
	err = pgx.BeginFunc(postgres.ByIndex(ctx), s.options.Database, func(tx pgx.Tx) (err error) {
		for _, recorder := range s.options.Recorders {
			if err := recorder.Record(ctx, tx, part); err != nil {
				return err
			}
		}
		t, err = s.identifyTransaction(ctx, tx)
		if err != nil {
			return err
		}
		return s.withholdMarks(ctx, tx, t.serverStart, part)
	})
	return t, postgres.Failed("settle transaction", err)
}
