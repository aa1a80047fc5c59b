package dispatcher_test

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/checkpoint"
	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/internal/lib/wakeup"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/test/deadletters"
)

// timedProcess is the real dispatcher, settler and tracker between the WAL and the store of a trial.
type timedProcess struct {
	*trial
	dispatcher      *dispatcher.Dispatcher
	tracker         *checkpoint.Tracker // The trial's mu guards it.
	room            wakeup.Signal
	isInTransaction bool   // Only read writes it.
	hasUndispatched bool   // At the stop, events waited for room for their deliveries.
	stop            func() // stops cleanly, and waits
}

func (tr *trial) start() *timedProcess {
	p := &timedProcess{trial: tr, tracker: checkpoint.NewTracker(), room: wakeup.NewSignal()}
	ctx, batchSize := tr.t.Context(), 1000/tr.scale
	events, outcomes := make(chan outbox.Item, tr.windowEvents()), make(chan outbox.Outcome, batchSize)
	var err error
	p.dispatcher, err = dispatcher.New(dispatcher.Options{
		Destinations: tr.destinations(), Outcomes: outcomes, DeadLetters: distantLetters{tr.letters, tr.roundTrip},
		WindowEvents: tr.windowEvents(), WindowBytes: tr.windowBytes(), Now: time.Now,
		Workers: 4096 / tr.scale, WithoutLog: tr.noLog, Term: deadletters.Unrivalled{},
	})
	if err != nil {
		tr.t.Fatal(err)
	}
	p.dispatcher.LimitParking(cmp.Or(tr.maxRows, 1_000_000), false)
	tr.letters.BeginTerm()
	if err := p.dispatcher.LoadParked(ctx); err != nil {
		tr.t.Fatal(err)
	}
	p.dispatcher.AddTenants(tr.tenants)
	settler := checkpoint.NewSettler(checkpoint.SettlerOptions{
		Database: p, Recorders: []checkpoint.Recorder{p}, Outcomes: outcomes, Settled: p.settled,
		BatchSize: batchSize, MaxDelay: 5 * ms,
	})
	reading, stopReading := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { p.read(reading, events) })
	running.Go(func() { _ = p.dispatcher.Run(ctx, events) })
	running.Go(func() { _ = settler.Run(ctx) })
	running.Go(func() {
		for pass(reading, 100*ms) {
			p.confirm()
		}
	})
	p.stop = func() {
		p.dispatcher.HandOver(ctx, func() bool { return true })
		p.hasUndispatched = len(events) > 0
		stopReading()
		p.dispatcher.Stop()
		running.Wait()
		p.confirm()
		tr.tenants = p.dispatcher.Tenants()
	}
	return p
}

// pass lets virtual time pass, and reports whether ctx goes on.
func pass(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func (p *timedProcess) confirm() {
	p.mu.Lock()
	watermark := p.tracker.Watermark()
	p.mu.Unlock()
	if watermark > p.slot() {
		p.confirmed.Store(uint64(watermark))
		p.dispatcher.NoteConfirmed(watermark)
	}
}

// read streams the WAL from the slot's position on, within the window.
func (p *timedProcess) read(ctx context.Context, events chan<- outbox.Item) {
	defer close(events)
	for _, tx := range p.unconfirmed() {
		if !pass(ctx, time.Until(tx.events[0].CommitTime)) {
			return
		}
		p.locked(func() { _ = p.tracker.Begin(tx.commit, time.Now()) })
		for _, e := range tx.events {
			for !p.track(e) {
				select {
				case <-p.room:
				case <-ctx.Done():
					return
				}
			}
			p.isInTransaction = true
			streamed := *e
			streamed.Settled = p.letters.Settled(e)
			p.locked(func() { streamed.Settled = append(streamed.Settled, p.log[e.Position]...) })
			events <- outbox.Item{Event: &streamed}
		}
		p.locked(func() { _ = p.tracker.Commit(tx.end) })
		p.isInTransaction = false
	}
	<-ctx.Done()
}

// track puts an event into the window, unless that is full.
func (p *timedProcess) track(e *outbox.Event) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if events, bytes := p.tracker.InFlight(); events >= p.windowEvents() || bytes >= p.windowBytes() {
		return false
	}
	_, _ = p.tracker.Track(e.Position, e.Size())
	return true
}

func (p *timedProcess) settled(batch []outbox.Outcome, events []outbox.Position) {
	p.dispatcher.Settled(batch)
	p.locked(func() {
		for _, position := range events {
			p.tracker.Settle(position)
		}
	})
	p.room.Send()
}

// Begin implements checkpoint.Database.
func (p *timedProcess) Begin(context.Context) (pgx.Tx, error) { return &sureCommit{}, nil }

type sureCommit struct{ settling }

func (*sureCommit) Commit(context.Context) error { return nil }

// Record implements checkpoint.Recorder.
func (p *timedProcess) Record(ctx context.Context, _ pgx.Tx, batch []outbox.Outcome) error {
	takes := 2 * p.roundTrip
	for _, o := range batch {
		if o.Result == outbox.Scheduled {
			takes += p.writeTime(len(o.Event.Payload))
		} else if o.Result != outbox.Repeated {
			takes += p.writeTime(0)
		}
	}
	pass(ctx, takes)
	p.noteRecorded(batch)
	return p.letters.Record(ctx, batch)
}

// distantLetters take time for the calls of each poll.
type distantLetters struct {
	*deadletters.Memory
	roundTrip time.Duration
}

func (l distantLetters) Due(ctx context.Context) ([]string, time.Time, error) {
	defer pass(ctx, 2*l.roundTrip)
	return l.Memory.Due(ctx)
}

func (l distantLetters) Claim(ctx context.Context, r deadletter.Request) ([]deadletter.Letter, error) {
	defer pass(ctx, l.roundTrip)
	return l.Memory.Claim(ctx, r)
}

func (l distantLetters) FreeLanes(ctx context.Context, lanes []deadletter.Lane) ([]deadletter.Lane, error) {
	defer pass(ctx, l.roundTrip)
	return l.Memory.FreeLanes(ctx, lanes)
}
