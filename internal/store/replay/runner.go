package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"
	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/cdc-relay/cdc-relay/internal/lib/wakeup"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
)

// RunnerOptions are the parts that a Runner uses.
type RunnerOptions struct {
	Store   *Store
	Letters *deadletter.Store // for the retries of a customer's recovery
	// Lock is for the runners' lock, which one relay holds at a time.
	Lock     *postgres.Pool
	Replayed chan<- outbox.ReplayRequest
	// Route returns the recipients that want an event, each with the event's Defect for that recipient. Route is used
	// only without a delivery log.
	Route func(*outbox.Event) map[string]string
	// Erased reports whether an event must be skipped. Erased may be nil.
	Erased func(*outbox.Event) bool
	// Read reads a held slot up to an LSN, closes the channel, and returns.
	Read func(ctx context.Context, slot string, until outbox.LSN, events chan<- *outbox.Event) error
	Log  zerolog.Logger
}

// Runner runs jobs.
type Runner struct {
	o     RunnerOptions
	scans *semaphore.Weighted // See scanAlone.

	mu     sync.Mutex
	runs   map[string]*run // by the id of the job
	paused map[string]bool // These recoveries have stopped with nothing in flight, and can continue from their cursors.
}

// NewRunner returns a Runner.
func NewRunner(o RunnerOptions) *Runner {
	return &Runner{o: o, scans: semaphore.NewWeighted(1), runs: make(map[string]*run), paused: make(map[string]bool)}
}

const (
	// windowItems and windowBytes limit the deliveries of a job that are in flight. parkedItems limits the parked
	// deliveries, so that a job waits for a receiver that is down. The trigger notify_unblocked repeats parkedItems.
	windowItems = 512
	windowBytes = 8 << 20
	parkedItems = 1000

	batchSize    = 500         // deliveries or events that one statement reads
	pollInterval = time.Second // for changes of the running job
)

// Settled receives recorded outcomes, and never blocks.
func (r *Runner) Settled(batch []outbox.Outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, o := range batch {
		run := r.runs[o.ReplayID]
		if o.Kind == outbox.KindReplay && run != nil {
			run.settled = append(run.settled, o)
			run.notify.Send()
		}
	}
}

// runJob runs a job until the job ends or ctx is done. runJob also returns when a customer's recovery is blocked.
func (r *Runner) runJob(ctx context.Context, job *Job) error {
	log := r.o.Log.With().Str("replay", job.ID).Logger()
	run := newRun(r, job)
	end := r.register(run)
	if !run.continues {
		log.Info().Str("source", string(job.Source)).Str("from", job.FromLSN).Str("until", job.UntilLSN).
			Int64("total", job.Total).Bool("resumed", job.StartedAt != nil).Msg("replay started")
	}
	err := run.sendAll(ctx)
	end(err)
	if errors.Is(err, errBlocked) {
		return nil
	}
	if job.Source == FromOutbox {
		defer r.o.Store.deleteItems(ctx, log)
	}
	switch {
	case errors.Is(err, errCancelled):
		log.Warn().Msg("replay cancelled")
		return nil
	case errors.As(err, new(*PermanentError)):
		log.Error().Err(err).Msg("replay failed")
		return r.o.Store.end(ctx, job.ID, Failed, err.Error())
	case err != nil && ctx.Err() == nil && job.Source == FromWAL && r.o.Store.walGone(ctx, job.HeldSlot):
		log.Error().Err(err).Msg("replay failed")
		return r.o.Store.end(ctx, job.ID, Failed, "the checkpoint's held WAL is gone: "+err.Error())
	case err != nil:
		return fmt.Errorf("replay %s: %w", job.ID, err)
	}
	if err := r.o.Store.closeGaps(ctx, job); err != nil {
		return err
	}
	if err := r.o.Store.end(ctx, job.ID, Done, ""); err != nil {
		return err
	}
	log.Info().Msg("replay done")
	return nil
}

// register passes the outcomes of a job to its run, until the returned function is called with the run's result.
func (r *Runner) register(run *run) (end func(error)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	id := run.job.ID
	r.runs[id], run.continues = run, r.paused[id]
	delete(r.paused, id)
	return func(err error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.runs, id)
		if errors.Is(err, errBlocked) {
			r.paused[id] = true
		}
	}
}

// takeOutcomes returns the outcomes since the last call.
func (r *run) takeOutcomes() []outbox.Outcome {
	r.runner.mu.Lock()
	defer r.runner.mu.Unlock()
	settled := r.settled
	r.settled = nil
	return settled
}

// PermanentError ends a replay as FAILED: trying again wouldn't help.
type PermanentError struct{ Err error }

func (e *PermanentError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *PermanentError) Unwrap() error { return e.Err }

// errCancelled ends a cancelled job.
var errCancelled = errors.New("the replay is no longer running")

// errBlocked ends the run of a recovery until fewer of its events are parked.
var errBlocked = errors.New("too many events of the recovery are parked")

// run is the state of a running job. The job's goroutine owns the run.
type run struct {
	runner  *Runner
	store   *Store
	job     *Job
	limiter *rate.Limiter

	continues bool             // The job's last run has ended with errBlocked.
	settled   []outbox.Outcome // guarded by Runner.mu
	notify    wakeup.Signal    // Outcomes were added to settled.

	order    []cursor // of the items that are in flight, or done but behind an item in flight
	done     map[cursor]bool
	inFlight int
	bytes    int
	at       cursor
	skipped  int64 // not yet counted
	parked   int64
	checked  time.Time
}

func newRun(r *Runner, job *Job) *run {
	limit := rate.Inf
	if job.Rate > 0 {
		limit = rate.Limit(job.Rate)
	}
	return &run{
		runner: r, store: r.o.Store, job: job, limiter: rate.NewLimiter(limit, max(1, int(job.Rate/20))),
		done: make(map[cursor]bool), at: job.cursor, parked: job.Parked, checked: time.Now(), notify: wakeup.NewSignal(),
	}
}

// sendAll sends the job's events in the order of their commits, and waits until each has an outcome.
func (r *run) sendAll(ctx context.Context) error {
	if err := r.store.start(ctx, r.job.ID); err != nil {
		return err
	}
	if err := r.job.compile(); err != nil {
		return err
	}
	send := r.sendFromTable
	switch r.job.Source {
	case FromWAL:
		send = r.sendFromWAL
	case FromOutbox:
		send = r.sendFromOutbox
	}
	stopped := send(ctx)
	if errors.Is(stopped, errCancelled) {
		return stopped
	}
	if err := r.drain(ctx); err != nil {
		return err
	}
	return cmp.Or(r.check(ctx), stopped)
}

// drain waits until no delivery is in flight, unless the job is cancelled. The wait is necessary after an error too.
// Otherwise the next run would send the deliveries without an outcome again.
func (r *run) drain(ctx context.Context) error {
	for r.inFlight > 0 {
		if err := r.await(ctx); errors.Is(err, errCancelled) || ctx.Err() != nil {
			return cmp.Or(err, ctx.Err())
		}
	}
	return nil
}

// item is one delivery to repeat. An item without an event only moves the cursor.
type item struct {
	event *outbox.Event // not shared with other items
	at    cursor
	gone  bool // The outbox row was deleted, replaced or erased.
}

// send sends one item to the dispatcher as soon as the window and the rate allow it.
func (r *run) send(ctx context.Context, i item) error {
	if erased := r.runner.o.Erased; i.event != nil && erased != nil && erased(i.event) {
		i = item{at: i.at, gone: true}
	}
	if i.event == nil {
		if i.gone {
			r.skipped++
		}
		r.order, r.done[i.at] = append(r.order, i.at), true
		r.advance()
		return r.checkIfDue(ctx)
	}
	for r.inFlight >= windowItems || r.bytes >= windowBytes || r.parked >= parkedItems {
		if r.parked >= parkedItems && r.job.isRecovery() {
			return errBlocked
		}
		if err := r.await(ctx); err != nil {
			return err
		}
	}
	if err := r.limiter.Wait(ctx); err != nil {
		return err
	}
	i.event.System, i.event.Position = i.at.system, i.at.position()
	if r.job.Source != FromOutbox { // The event was delivered before, so it is due.
		i.event.DeliverAt = time.Time{}
	}
	select {
	case r.runner.o.Replayed <- outbox.ReplayRequest{Event: i.event, Recipient: i.at.recipient, ReplayID: r.job.ID}:
	case <-ctx.Done():
		return ctx.Err()
	}
	r.order = append(r.order, i.at)
	r.inFlight++
	r.bytes += i.event.Size()
	r.applyOutcomes()
	return r.checkIfDue(ctx)
}

// await waits for an outcome, or until the job must be checked.
func (r *run) await(ctx context.Context) error {
	select {
	case <-r.notify:
	case <-time.After(pollInterval):
	case <-ctx.Done():
		return ctx.Err()
	}
	r.applyOutcomes()
	return r.checkIfDue(ctx)
}

func (r *run) applyOutcomes() {
	for _, o := range r.takeOutcomes() {
		at := cursor{o.Event.System, o.Event.Position.Commit, int64(o.Event.Position.Index), o.Recipient()}
		if r.done[at] {
			continue
		}
		r.done[at] = true
		r.inFlight--
		r.bytes -= o.Event.Size()
	}
	r.advance()
}

// advance moves the cursor over the items that have an outcome.
func (r *run) advance() {
	for len(r.order) > 0 && r.done[r.order[0]] {
		r.at, r.order = r.order[0], r.order[1:]
		delete(r.done, r.at)
	}
}

func (r *run) checkIfDue(ctx context.Context) error {
	if time.Since(r.checked) < pollInterval {
		return nil
	}
	return r.check(ctx)
}

// check saves the cursor and reads the number of parked events. The error is errCancelled if the job was cancelled.
func (r *run) check(ctx context.Context) error {
	r.checked = time.Now()
	at := r.at
	if r.store.o.DeliveryLog {
		at.recipient = "" // The delivery log shows which recipients have the event at the cursor.
	}
	err := r.store.o.Database.QueryRow(ctx, r.store.sql(`UPDATE {schema}.replays SET skipped = skipped + $2,
			cursor_system = $3, cursor_lsn = $4::text::pg_lsn, cursor_index = $5, cursor_destination = $6
		WHERE id = $1 AND state = 'RUNNING' RETURNING parked`),
		r.job.ID, r.skipped, at.system, at.lsn, at.index, at.recipient).Scan(&r.parked)
	if errors.Is(err, pgx.ErrNoRows) {
		return errCancelled
	}
	r.skipped = 0
	return postgres.Failed("save the cursor of replay "+r.job.ID, err)
}
