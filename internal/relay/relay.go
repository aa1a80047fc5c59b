// Package relay delivers the events of one replication slot, from the stream to the confirmed position.
//
//	stream ─► resume ─► dispatcher ─► settler ─► stream
//	  │         └ skips what was settled before a restart
//	  ├ asks about the outbox, the slot and the shards: source.go
//	  ├ changes of dynamic destinations: changes.go saves them, dynamic.go applies them
//	  └ rows that the stream lacks: reconcile.go; new tables: outboxes.go
//
// jobs.go lists all periodic work. Most jobs run only after a change, which topics.go describes.
//
// When a part fails, Run ends the others. When its context ends, reading stops and the deliveries in flight finish.
package relay

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/checkpoint"
	"github.com/cdc-relay/cdc-relay/decoder"
	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/internal/lib/wakeup"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/relay/replication"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
	"github.com/cdc-relay/cdc-relay/internal/store/erasure"
	"github.com/cdc-relay/cdc-relay/internal/store/replay"
	"github.com/cdc-relay/cdc-relay/internal/store/replay/saved"
	"github.com/cdc-relay/cdc-relay/internal/store/retention"
	"github.com/cdc-relay/cdc-relay/internal/telemetry"
	"github.com/cdc-relay/cdc-relay/internal/telemetry/alert"
)

// Options configure a relay. New completes those of other packages with the channels and functions that connect the
// parts.
type Options struct {
	Slot       *provision.Slot
	Sources    func(oids map[catalog.Name]uint32) decoder.Sources // which rows and messages are events
	Stream     replication.Options
	Dispatcher dispatcher.Options
	Settler    checkpoint.SettlerOptions
	Saver      saved.KeeperOptions // for checkpoints
	Settings   Settings

	DeadLetters  *deadletter.Store
	Replays      *replay.Store
	Destinations *destination.Store // the dynamic ones; nil without them
	Retention    *retention.Cleaner
	Processed    checkpoint.Recorder // nil if no outbox marks rows as processed
	ServerID     *atomic.Int32       // The relay stores the number of its server here.

	NamedOutboxes   bool // Tables can become outboxes while the relay runs.
	MaxParked       int  // Reading stops while this slot has more parked events.
	ShutdownTimeout time.Duration

	Operator      *operator.Service // for metrics
	Watching      *postgres.Pool    // for metrics, so that they never delay events
	Topics        *wakeup.Topics    // of the process; a postgres.Listener with Probe publishes them
	Reconnected   wakeup.Signal     // sent when a stream begins that may be on another server; may be nil
	Alerts        *alert.Notifier
	Metrics       prometheus.Registerer // of this slot
	SharedMetrics prometheus.Registerer // for all slots; only the first shard registers metrics
	Log           zerolog.Logger
}

// Settings are the options that a reload can change.
type Settings struct {
	Destinations []dispatcher.Destination // the static ones
	Rows         RowDestinations          // for dynamic ones
	Keys         destination.Keys         // for secrets of rows
	Failures     FailureSettings          // of dynamic destinations
}

// Relay delivers the events of one slot.
type Relay struct {
	o    Options
	pool *postgres.Pool
	log  zerolog.Logger

	stream     *replication.Stream
	resume     *checkpoint.Resume
	dispatcher *dispatcher.Dispatcher
	settler    *checkpoint.Settler
	retrier    *checkpoint.Retrier
	keeper     *saved.Keeper
	replays    *replay.Runner
	erasures   *erasure.Rules
	dynamic    *dynamicDestinations // nil without dynamic destinations
	changes    *changeSaver         // nil without dynamic destinations
	events     chan outbox.Item     // from resume to dispatcher

	metrics       *telemetry.Relay
	sharedMetrics *telemetry.Database // nil except for the first shard
	stalls        stalls
	continuity    continuity
	retryOutbox   map[string]time.Time // when to retry a table that could not be added
	needsUnblock  atomic.Bool          // A destination may have lost on_dead: block.
	parked        atomic.Int64         // as last counted
	unprocessed   atomic.Int64         // as last counted; -1 without a count
	countingRows  retention.Throttle   // It limits how often they are counted.
	countSkipped  bool                 // countingRows has skipped the last count

	jobs        []*job
	unconfirmed wakeup.Signal // of topicUnconfirmed
	sweeping    sweepState
	settledAt   atomic.Int64 // Unix nanoseconds
	unsubscribe func()

	resharded   atomic.Bool
	stopReading func()
}

// New creates the missing objects in Postgres, checks the existing ones, and returns a relay that is ready to run.
func New(ctx context.Context, o Options) (*Relay, error) {
	r := &Relay{o: o, pool: o.Slot.Pool, log: o.Log, events: make(chan outbox.Item), stopReading: func() {}}
	r.retryOutbox = make(map[string]time.Time)
	o.ServerID.Store(identity.First)
	o.Slot.OnSkipped = AlertSkipped(o.Log, o.Alerts)
	o.Slot.Reconciler.SetForeign(!r.deliversOutbox(o.Settings))
	err := o.Slot.Ensure(ctx, LogStep(o.Log), LogLost(o.Log))
	if err != nil {
		return nil, err
	}
	if o.Destinations != nil {
		if r.dynamic, err = newDynamicDestinations(ctx, &r.o); err != nil {
			return nil, err
		}
		r.dynamic.reportAbandoned = r.reportAbandoned
		r.dynamic.stoppedBlocking = r.requestUnblock
	}
	if err := r.assemble(); err != nil {
		return nil, err
	}
	r.retrier, r.keeper = r.newRetrier(), r.newKeeper()
	r.metrics = telemetry.NewRelay(o.Metrics, telemetry.Readings{State: r.scrape, Label: r.metricLabel})
	if r.Shard().First() {
		r.sharedMetrics = telemetry.NewDatabase(o.SharedMetrics)
	}
	r.metrics.Expect(o.Settings.Destinations)
	if r.dynamic != nil {
		r.metrics.Expect([]dispatcher.Destination{{Name: rowsLabel}})
	}
	var cancelUnconfirmed, cancelSweep func()
	r.unconfirmed, cancelUnconfirmed = o.Topics.Subscribe(topicUnconfirmed)
	r.sweeping.changed, cancelSweep = o.Topics.Subscribe(sweepTopics...)
	r.unsubscribe = func() { cancelUnconfirmed(); cancelSweep() }
	r.jobs = r.newJobs()
	return r, nil
}

// LogStep returns a function that logs each provisioning step.
func LogStep(log zerolog.Logger) func(provision.Step) {
	return func(s provision.Step) { log.Info().Str("object", s.Object).Msg(s.Done) }
}

// LogLost returns a function that logs the loss of a slot.
func LogLost(log zerolog.Logger) func(slot, reason string) {
	return func(slot, reason string) {
		log.Error().Str("slot", slot).Str("reason", reason).
			Msg("the replication slot was lost; recreating it, unsettled rows are sent from the table")
	}
}

// isLeased reports whether several processes share the slots. Otherwise there is one slot, and no lease.
func (r *Relay) isLeased() bool { return r.o.Dispatcher.Leased != nil }

func (r *Relay) assemble() error {
	o := &r.o
	window := o.Stream.Window
	read := make(chan outbox.Item, window.Events) // It holds the whole window, so the stream never waits.
	resends := make(chan outbox.ReplayRequest)
	outcomes := make(chan outbox.Outcome, o.Settler.BatchSize)

	s, names := &o.Stream, o.Slot.Provision
	r.erasures = erasure.NewRules(r.pool, names.Schema, names.Slot())
	o.Dispatcher.Erased, o.Settler.Erased = r.erasures.IsErased, r.erasures.IsErased
	s.Slot, s.Publication, s.Shard, s.Database = names.Slot(), names.Publication(), names.Shard, r.pool
	s.Events, s.Relay, s.Backlog, s.RecreateSlot = read, r, o.Slot.Reconciler, !o.Slot.FailIfLost
	if r.dynamic != nil {
		r.changes = &changeSaver{Store: o.Destinations, relay: r, wake: wakeup.NewSignal()}
		s.Destinations, o.Dispatcher.Build = r.changes, r.dynamic.apply
	}
	r.stream = replication.NewStream(o.Stream)
	r.resume = checkpoint.NewResume(checkpoint.ResumeOptions{
		Database: r.pool, Schema: o.Slot.Provision.Schema, Slot: o.Slot.Name(), Backlog: o.Slot.Reconciler.Owner(),
		In: read, Out: r.events, Batch: 500, Log: r.log,
	})

	o.Dispatcher.Destinations, o.Dispatcher.Outcomes, o.Dispatcher.Replayed = o.Settings.Destinations, outcomes, resends
	o.Dispatcher.WindowEvents, o.Dispatcher.WindowBytes = window.Events, window.Bytes
	o.Dispatcher.Notified = true
	var err error
	if r.dispatcher, err = dispatcher.New(o.Dispatcher); err != nil {
		return err
	}

	o.Settler.Outcomes, o.Settler.Settled = outcomes, r.settled
	o.Settler.Wrote = func(took time.Duration, outcomes int, err error) { r.metrics.Wrote(took, outcomes, err) }
	r.settler = checkpoint.NewSettler(o.Settler)

	r.replays = replay.NewRunner(replay.RunnerOptions{
		Store: o.Replays, Lock: r.pool, Replayed: resends, Route: r.dispatcher.Route,
		Letters: o.DeadLetters, Read: r.readHeldSlot, Erased: r.erasures.IsErased, Log: r.log,
	})
	return nil
}

// settled passes the recorded outcomes to the other parts.
func (r *Relay) settled(batch []outbox.Outcome, events []outbox.Position) {
	r.metrics.Settled(batch)
	r.dispatcher.Settled(batch)
	if r.dynamic != nil {
		r.dynamic.recordOutcomes(batch)
	}
	r.replays.Settled(batch)
	r.stream.Settle(events)
	r.alertDeadLetters(batch)
	r.settledAt.Store(time.Now().UnixNano())
	r.o.Topics.Publish(topicSettled)
}

// alertDeadLetters reports the dead letters among recorded outcomes.
func (r *Relay) alertDeadLetters(batch []outbox.Outcome) {
	for _, o := range batch {
		if o.Result == outbox.Dead && !o.Erased {
			r.o.Alerts.Notify(alert.Notice{
				Subject: o.Destination, EventID: o.Event.ID, EventType: o.Event.EventType, Status: o.Status,
				Reason: r.explainDeadLetter(o),
			})
		}
	}
}

// Reload applies new settings. If it returns an error, the previous ones stay in force.
func (r *Relay) Reload(s Settings) error {
	if r.dynamic != nil {
		if err := r.dynamic.reload(s); err != nil {
			return err
		}
	}
	r.metrics.Expect(s.Destinations)
	r.o.Slot.Reconciler.SetForeign(!r.deliversOutbox(s))
	defer r.o.Topics.PublishAll()
	defer r.needsUnblock.Store(true) // The store must have the new settings first.
	return r.dispatcher.Reload(s.Destinations)
}
