package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/errgroup"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/lib/httpclient"
	"github.com/cdc-relay/cdc-relay/internal/lib/streak"
	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/lib/wakeup"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/relay"
	"github.com/cdc-relay/cdc-relay/internal/relay/continuity"
	"github.com/cdc-relay/cdc-relay/internal/relay/replication"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
)

// fleet is the relays of one process: one if the outbox has one slot, otherwise one for each shard that the process has
// now. Processes learn about each other from a table, and each decides for itself by sharding.Next. The slots
// ensure that no two stream the same shard.
//
// If a process misses its heartbeats, the others take those of its slots that are free. That ends its relays' terms.
type fleet struct {
	p           *process
	pool        *postgres.Pool // of the relays
	watching    *postgres.Pool
	idle        *httpclient.IdleLimit // of the connections to endpoints
	tracer      trace.Tracer          // nil without an endpoint for traces, so that tracing costs nothing
	walClock    status.WALClock
	queues      broker.Roster
	senders     wiring.Senders
	reconnected wakeup.Signal // A stream has begun again, so the listener reconnects too.

	operator  *operator.Service // of the current layout
	store     *sharding.Store
	id        string         // of this process
	leasePool *postgres.Pool // nil for a single slot
	poolSize  int            // of the relays; 0 until it is resized

	shards     int           // of the outbox, when prepare was called
	nextShards int           // of the reshard that the last turn has seen; 0 for none
	interval   time.Duration // until the next turn
	processes  []sharding.Process
	// hasObsolete means that slots of earlier layouts may be left, and that another attempt can drop them.
	hasObsolete bool
	// isSetUp means that the process has created or checked the objects in Postgres. It doesn't repeat that for a shard,
	// whose events would wait meanwhile: only one process can do it at a time.
	isSetUp bool

	reloading sync.Mutex                    // held while relays get new settings
	cfg       atomic.Pointer[config.Config] // as last loaded

	mu        sync.Mutex
	only      *relay.Relay        // nil if the outbox has several slots
	claims    map[int]*claim      // by shard number
	failures  map[int]takeFailure // by shard number
	heartbeat time.Time           // when the last saved heartbeat began
}

// claim is a shard that the process has, is taking, or is leaving.
type claim struct {
	shard        sharding.Shard
	cutover      outbox.LSN         // During a reshard, the relay ends there.
	stop         context.CancelFunc // It stops reading, and finishes the deliveries in flight.
	relay        *relay.Relay       // nil while it is created
	standbySince time.Time          // another process streams the shard; zero if none does
	isReleased   bool
}

const (
	// turnInterval is how often a process checks which shards it should have. changeInterval applies while shards change
	// hands, or the outbox is resharded, because nothing is sent in between.
	turnInterval   = time.Second
	changeInterval = 200 * time.Millisecond
	// changeTolerance is how long a state may last that usually changes by itself in a moment.
	changeTolerance = 3 * time.Second
	// leaseDuration is how long a process without a shard stays ready after its last heartbeat.
	leaseDuration = sharding.ProcessTimeout - 2*time.Second
)

// newFleet opens the connections of the relays. They also serve people and metrics if watching is nil.
func newFleet(ctx context.Context, p *process, watching *postgres.Pool, tracer trace.Tracer) (_ *fleet, err error) {
	f := &fleet{
		p: p, id: uuid.NewString(), idle: httpclient.NewIdleLimit(p.cfg.Dispatcher.Connections), tracer: tracer,
		reconnected: wakeup.NewSignal(), interval: turnInterval, claims: map[int]*claim{}, failures: map[int]takeFailure{},
	}
	f.cfg.Store(p.cfg)
	f.pool, err = f.openRelayPool(ctx, p.cfg.Connections().Relay)
	f.watching = cmp.Or(watching, f.pool)
	return f, err
}

// prepare creates the missing objects in Postgres, and the relay if there is only one. After a reshard it is called
// again.
func (f *fleet) prepare(ctx context.Context, ops *operator.Service) (err error) {
	f.reset()
	f.operator = ops
	f.store = wiring.Shards(f.p.cfg, f.pool)
	layout, err := f.store.Layout(ctx)
	if err != nil {
		return err
	}
	if configured := max(1, f.p.cfg.Slot.Shards); layout.Shards != configured {
		f.p.log.Warn().Int("shards", layout.Shards).Int("configured", configured).
			Msg("slot.shards only applies to the first start; cdc-relay reshard changes the number")
	}
	followsReshard := layout.NextShards != 0 || layout.Shards == f.nextShards // Otherwise the tables may be new.
	f.shards, f.nextShards, f.isSetUp = layout.Shards, layout.NextShards, f.isSetUp && followsReshard
	if layout.NextShards == 0 {
		f.hasObsolete = f.removeObsolete(ctx, layout.Shards)
		if layout.Shards == 1 {
			return f.prepareOnly(ctx)
		}
	}
	if err := f.connect(ctx); err != nil {
		return err
	}
	if layout.NextShards != 0 || f.isSetUp {
		return nil // The reshard has created everything.
	}
	skipped := wiring.OnSkipped(continuity.AlertSkipped(f.p.log, f.p.alerts))
	slots := wiring.Slots(f.cfg.Load(), f.pool, layout.Shards, skipped)
	err = provision.EnsureAll(ctx, slots, continuity.LogStep(f.p.log), continuity.LogLost(f.p.log))
	f.isSetUp = err == nil
	return err
}

// reset forgets the previous layout, whose relays have ended.
func (f *fleet) reset() {
	if f.leasePool != nil {
		f.p.closePool(f.leasePool)
	}
	f.leasePool, f.processes, f.hasObsolete = nil, nil, false
	f.p.relayMetrics.Store(prometheus.NewRegistry())
	f.mu.Lock()
	defer f.mu.Unlock()
	f.only, f.heartbeat = nil, time.Time{}
	clear(f.failures)
}

// run delivers this process's part of the events until ctx ends. A relay that ends with an error ends it.
func (f *fleet) run(ctx context.Context) error {
	defer f.p.startJobs(ctx, f.jobs())()
	if f.onlyRelay() != nil {
		return f.runTerms(ctx, &f.only)
	}
	var resharded error
	parts, running := errgroup.WithContext(ctx)
	running, stop := context.WithCancel(running)
	defer stop()
	const task = "balance the shards"
	var turns streak.Streak
	for running.Err() == nil {
		err := f.turn(running, parts)
		if errors.Is(err, sharding.ErrChanged) {
			stop()
			resharded = err
		} else if err != nil && running.Err() == nil {
			turns.Failed(f.p.log.Warn(), task).Err(err).Msg("could not balance the shards; retrying")
		} else if err == nil {
			turns.Succeeded(f.p.log, task)
		}
		_ = backoff.Sleep(running, tempo.Scale(f.interval)) // The loop checks the context.
	}
	// A process that left at a reshard would find all new shards taken by the first one that is back.
	stays := resharded != nil && f.nextShards > 1
	err := f.awaitRelays(ctx, parts, stays)
	if stays {
		return cmp.Or(err, resharded)
	}
	leaving, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	_ = f.store.Unregister(leaving, f.id) // Otherwise the others wait for the timeout.
	return cmp.Or(err, resharded)
}

// awaitRelays waits for relays that are stopping. Its heartbeats let the others take each slot that becomes free.
// A process that stays keeps its part of the new shards for one turn only, because a request may hang.
func (f *fleet) awaitRelays(ctx context.Context, parts *errgroup.Group, stays bool) error {
	stopping, stopped := context.WithCancel(context.WithoutCancel(ctx))
	var heartbeats sync.WaitGroup
	heartbeats.Go(func() {
		for wait := time.Duration(0); backoff.Sleep(stopping, wait) == nil; wait = turnInterval {
			// After failures, another process takes over.
			_, _ = f.store.Heartbeat(stopping, sharding.Beat{Process: f.self(), IsLeaving: !stays || wait > 0})
		}
	})
	defer heartbeats.Wait()
	defer stopped()
	return parts.Wait()
}

// renewLease sends a heartbeat, and returns the running processes.
func (f *fleet) renewLease(ctx context.Context) ([]sharding.Process, error) {
	began := time.Now().Round(0) // The wall clock continues while a host sleeps.
	processes, err := f.store.Heartbeat(ctx, sharding.Beat{Process: f.self(), FollowsOutage: f.p.outage.IsRecent()})
	if err != nil {
		f.p.outage.Begin()
		return nil, err
	}
	f.p.outage.End()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.heartbeat = began
	return processes, nil
}

// turn sends a heartbeat, reads the other processes, and takes or releases shards.
func (f *fleet) turn(running context.Context, parts *errgroup.Group) error {
	ctx, cancel := context.WithTimeout(running, leaseDuration/2)
	defer cancel()
	processes, err := f.renewLease(ctx)
	if err != nil {
		return err
	}
	layout, err := f.store.Layout(ctx)
	if err != nil {
		return err
	}
	if layout.Shards != f.shards {
		return sharding.ErrChanged
	}
	f.nextShards, f.interval = layout.NextShards, turnInterval
	if layout.NextShards != 0 || !reflect.DeepEqual(processes, f.processes) {
		f.interval = changeInterval
	}
	f.processes = processes
	f.leaveOutdated(layout)
	if layout.Stopping && layout.Cutover == 0 {
		return nil // No process may take a shard.
	}
	slots, err := f.store.Slots(ctx, layout.Shards, layout.Cutover)
	if err != nil {
		return err
	}
	if len(slots) == 0 && layout.Cutover != 0 {
		return f.finishReshard(running, layout)
	}
	plan := sharding.Next(f.id, processes, slots)
	if f.p.outage.IsRecent() { // The process that lacks a shard may be dead.
		plan.Leave = nil
	}
	for _, number := range plan.Leave {
		f.leave(number, "another process has fewer shards")
	}
	for _, number := range plan.Take {
		f.take(running, parts, sharding.Shard{Number: number, Of: layout.Shards}, layout.Cutover)
	}
	return nil
}

// finishReshard switches to the new shards, once every old one is settled up to the cutover.
func (f *fleet) finishReshard(ctx context.Context, l sharding.Layout) error {
	if err := wiring.Reshard(f.p.cfg, f.pool, func(provision.Step) {}).Finish(ctx, l); err != nil {
		return err
	}
	f.removeObsolete(ctx, l.NextShards)
	f.p.log.Info().Int("shards", l.NextShards).Msg("the outbox is resharded")
	return nil
}

// hasLease reports whether the last heartbeat is recent.
func (f *fleet) hasLease() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Now().Round(0).Sub(f.heartbeat) < leaseDuration
}

// self returns the process with the shards that it has.
func (f *fleet) self() sharding.Process {
	f.mu.Lock()
	defer f.mu.Unlock()
	return sharding.Process{ID: f.id, Shards: slices.Sorted(maps.Keys(f.claims))}
}

// leaveOutdated leaves shards of another layout, those that are finished, and those that another process turned out to
// have.
func (f *fleet) leaveOutdated(l sharding.Layout) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for number, c := range f.claims {
		isRival := func(p sharding.Process) bool { return p.ID != f.id && slices.Contains(p.Shards, number) }
		reason := ""
		switch {
		case l.Stopping && l.Cutover == 0:
			reason = "the outbox is being resharded"
		case c.shard.Of != l.Shards || c.cutover != l.Cutover:
			reason = "the outbox was resharded"
		case c.relay == nil:
		case c.relay.State() == replication.Stopped:
			reason = "the shard is settled up to the cutover"
		case c.relay.State() != replication.Standby:
			c.standbySince = time.Time{}
		case c.standbySince.IsZero():
			c.standbySince = time.Now()
		case slices.ContainsFunc(f.processes, isRival) || time.Since(c.standbySince) > changeTolerance:
			reason = "another process owns the shard"
		}
		if reason != "" {
			f.release(c, reason)
		}
	}
}

func (f *fleet) leave(number int, reason string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if c := f.claims[number]; c != nil {
		f.release(c, reason)
	}
}

func (f *fleet) release(c *claim, reason string) {
	if c.isReleased {
		return
	}
	c.isReleased = true
	f.p.log.Info().Int("shard", c.shard.Number).Str("reason", reason).Msg("releasing a shard of the outbox")
	c.stop()
}

// take starts relaying a shard, and releases it if another process gets there first.
func (f *fleet) take(running context.Context, parts *errgroup.Group, shard sharding.Shard, cutover outbox.LSN) {
	f.p.log.Info().Int("shard", shard.Number).Int("of", shard.Of).Msg("claiming a shard of the outbox")
	reading, stop := context.WithCancel(running)
	c := &claim{shard: shard, cutover: cutover, stop: stop}
	f.mu.Lock()
	f.claims[shard.Number] = c
	f.mu.Unlock()
	parts.Go(func() error {
		defer stop()
		defer f.remove(shard.Number)
		if err := f.relay(reading, c); err != nil {
			return fmt.Errorf("shard %d: %w", shard.Number, err)
		}
		return nil
	})
}

func (f *fleet) remove(number int) {
	f.mu.Lock()
	delete(f.claims, number)
	f.mu.Unlock()
	f.divideConcurrency()
}
