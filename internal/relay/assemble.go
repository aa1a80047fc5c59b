package relay

import (
	"context"
	"time"

	"github.com/cdc-relay/cdc-relay/checkpoint"
	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/relay/continuity"
	"github.com/cdc-relay/cdc-relay/internal/relay/dynamic"
	"github.com/cdc-relay/cdc-relay/internal/relay/job"
	"github.com/cdc-relay/cdc-relay/internal/relay/replication"
	"github.com/cdc-relay/cdc-relay/internal/relay/stall"
	"github.com/cdc-relay/cdc-relay/internal/relay/topic"
	"github.com/cdc-relay/cdc-relay/internal/store/erasure"
	"github.com/cdc-relay/cdc-relay/internal/store/replay"
	"github.com/cdc-relay/cdc-relay/internal/store/replay/saved"
)

func (r *Relay) assembleDynamic(ctx context.Context) (err error) {
	o, p := r.o, r.p
	r.dynamic, err = dynamic.New(ctx, dynamic.Options{
		Store: o.Destinations, Letters: r.letters, Topics: p.Topics, Alerts: p.Alerts, Now: o.Now, Log: p.Log,
		Abandoned: r.reportAbandoned, StoppedBlocking: r.requestUnblock,
		IsRecoverable: r.isRecoverable,
	}, o.Settings.Settings)
	if err != nil {
		return err
	}
	r.dynamic.CompleteMigration(ctx, o.Slot.Pool, o.Slot.Outboxes)
	r.changes = r.dynamic.NewChangeSaver(func(saved []outbox.Position) { r.stream.Settle(saved) })
	return nil
}

// assemblePath creates the parts that an event passes, and the channels between them.
func (r *Relay) assemblePath() (err error) {
	o, p, pool, names := r.o, r.p, r.o.Slot.Pool, r.o.Slot.Provision
	read := make(chan outbox.Item, o.Window.Events) // room for the whole window, so that the stream never waits
	r.events, r.recorded = make(chan outbox.Item), make(chan struct{})
	resends := make(chan outbox.ReplayRequest)
	outcomes := make(chan outbox.Outcome, o.BatchSize)
	r.erasures = erasure.NewRules(pool, names.Schema, names.Slot())
	r.prefixes = o.Slot.Registry.Prefixes(reconcile.PrefixOptions{
		Configured: o.IDPrefixes, ProcessTimeout: status.InstanceTimeout, Log: p.Log,
	})
	r.statistics = o.Statistics.NewRecorder(func() { p.Topics.Publish(topic.Health) })

	var changes replication.Destinations
	var build func(outbox.DestinationChange) *dispatcher.Destination
	if r.dynamic != nil {
		changes, build = r.changes, r.dynamic.Apply
	}
	var history checkpoint.History
	if o.Marks {
		history = r.history
	}

	r.stream = replication.NewStream(replication.Options{
		Config: pool.Replication(), Database: pool, Slot: names.Slot(), Publication: names.Publication(),
		Shard: names.Shard, Until: p.Cutover, Window: o.Window, Events: read, Relay: connector{r},
		Backlog: o.Slot.Backlog, Destinations: changes, RecreateSlot: !o.Slot.FailIfLost, Now: o.Now, Log: p.Log,
		Term: r.term, Outage: p.Outage, Recorded: r.recorded, Protocol2: o.Protocol2,
		Confirmed: func(at outbox.LSN) { r.dispatcher.NoteConfirmed(at) },
	})
	r.resume = checkpoint.NewResume(checkpoint.ResumeOptions{
		Database: pool, Schema: names.Schema, Slot: names.Slot(), Backlog: o.Slot.Backlog.Owner(),
		Outboxes: o.Slot.Outboxes, Prefixes: r.prefixes, In: read, Out: r.events, Batch: 500, Log: p.Log,
	})
	r.dispatcher, err = dispatcher.New(dispatcher.Options{
		Destinations: o.Settings.Static, Build: build, Outcomes: outcomes, Replayed: resends,
		DeadLetters: r.letters, WaitInPlace: o.WaitInPlace, Term: r.term, Streaming: r.IsStreaming,
		Erased: r.erasures.IsErased, WindowEvents: o.Window.Events, WindowBytes: o.Window.Bytes, Workers: o.Workers,
		WithoutLog: o.WithoutLog, StreamAwaitsAll: r.stream.AwaitsAll,
		SchedulingDelay: new(schedulingMeter).delay, OwnRate: ownRate(),
		Statistics: r.statistics, Now: o.Now, Tracer: p.Tracer, Log: p.Log,
	})
	if err != nil {
		return err
	}
	recorders := append([]checkpoint.Recorder{r.letters}, o.Recorders...)
	r.settler = checkpoint.NewSettler(checkpoint.SettlerOptions{
		Database: pool, Schema: names.Schema, Recorders: recorders, History: history, Erased: r.erasures.IsErased,
		Outcomes: outcomes, Settled: r.settled, BatchSize: o.BatchSize, MaxDelay: o.MaxDelay, Log: p.Log,
		Linger: o.Linger, IsAwaited: r.isSettlingAwaited, Term: r.term,
		Wrote: func(took time.Duration, outcomes int, err error) { r.metrics.Wrote(took, outcomes, err) },
	})
	r.replays = replay.NewRunner(replay.RunnerOptions{
		Store: o.Replays, Lock: pool, Replayed: resends, Route: r.dispatcher.Route,
		Read: connector{r}.readHeldSlot, AssignPrefixes: r.prefixes.Assign, Erased: r.erasures.IsErased, Log: p.Log,
	})
	return nil
}

func (r *Relay) assembleMetrics() {
	if r.exported == nil {
		r.exported = export(r.p, r.Shard())
	}
	r.metrics.Expect(r.o.Settings.Static)
	r.metrics.ExpectOthers(r.dynamic != nil)
	r.gauges = &gauges{
		slot: r.o.Slot, operator: r.p.Operator, watching: r.p.Watching, destinations: r.dynamic,
		label: r.metricLabel, now: r.o.Now, metrics: r.tableMetrics, recounter: r.letters.NewRecounter(),
		isLeading: r.term.IsLeading, isStatic: r.isStatic,
	}
}

// assembleJobs creates the parts that work beside the stream, and the scheduler that calls them.
func (r *Relay) assembleJobs() {
	o, p, slot := r.o, r.p, r.o.Slot
	unconfirmed, cancelUnconfirmed := p.Topics.Subscribe(topic.Unconfirmed)
	changed, cancelChanged := p.Topics.Subscribe(continuity.SweepTopics()...)
	r.unsubscribe = func() { cancelUnconfirmed(); cancelChanged() }

	r.continuity = continuity.NewGuard(continuity.Options{
		Slot: slot, Stream: r.stream, Cutover: p.Cutover, NamedOutboxes: o.NamedOutboxes, Leased: p.InFleet,
		Continuity: r.history, Changed: changed, CountLate: r.metrics.Late, Alerts: p.Alerts, Log: p.Log,
	})
	r.stalls = stall.NewDetector(stall.Options{
		Slot: slot.Name(), Stream: r.stream, Settler: r.settler, Dispatcher: r.dispatcher, Unconfirmed: unconfirmed,
		Database: slot.Pool, Watching: p.Watching, Log: p.Log,
	})
	r.parkingLimit = &parkingLimit{
		letters: r.letters, recounter: r.letters.NewRecounter(), shards: max(1, r.Shard().Of), stream: r.stream,
		dispatcher: r.dispatcher, dynamic: r.dynamic, log: p.Log,
	}
	r.parkingLimit.configure(o.Settings.Parking)
	r.retrier = checkpoint.NewRetrier(checkpoint.RetrierOptions{
		Database: slot.Pool, Schema: slot.Provision.Schema, Outboxes: slot.Outboxes, Log: p.Log,
	})
	r.keeper = saved.NewKeeper(saved.KeeperOptions{
		Policy: o.Checkpoints, Released: r.alertReleased, Now: o.Now, Log: p.Log,
		Watermark: func() (outbox.LSN, bool) { return r.stream.Status().Confirmed, r.IsStreaming() },
	})
	r.scheduler = &job.Scheduler{Jobs: r.newJobs(), Topics: p.Topics, Streaming: r.IsStreaming, Log: p.Log}
}
