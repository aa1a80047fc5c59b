package relay

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/lib/wakeup"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// job is periodic work beside the stream.
type job struct {
	name  string
	every time.Duration // minimum time between the starts of two runs
	// on has the topics after which the job runs. Without topics, it runs at every interval.
	on    []string
	where scope
	stage Stage // of run --until-drained; 0 if a short run doesn't need the job
	// runOnce returns errUnfinished to run again without a new change. Any other error is logged, and has that effect too.
	runOnce func(context.Context) error

	running sync.Mutex // RunStage runs beside Run
}

var errUnfinished = errors.New("the job has work left")

// unfinishedIf returns errUnfinished if a job has work left, and has not failed.
func unfinishedIf(left bool, err error) error {
	if left && err == nil {
		return errUnfinished
	}
	return err
}

// scope has the conditions under which a relay runs a job. The zero value means always.
type scope int

const (
	leader     scope = 1 << iota // The relay streams its slot.
	firstShard                   // The job covers all shards.
	dynamic                      // Dynamic destinations are enabled.
	marking                      // Rows are marked as processed.
	oneSlot                      // No fleet manages the shards.
	manySlots                    // A fleet manages the shards.
)

// Stage is a step at the end of run --until-drained, which may be over before the first interval of a job.
type Stage int

// The stages, in their order.
const (
	// CatchUp has the jobs that may write something that the relays must read or deliver.
	CatchUp Stage = iota + 1
	// Housekeeping has the jobs that follow the last delivery.
	Housekeeping
)

// newJobs returns all periodic work of a relay. The jobs of a stage run in this order.
func (r *Relay) newJobs() []*job {
	const atOnce = 100 * time.Millisecond
	second := tempo.Scale(time.Second)
	on := func(topics ...string) []string { return topics }
	verifyEvery := 10 * second
	if r.o.NamedOutboxes {
		verifyEvery = tempo.Scale(NewTableInterval)
	}
	all := []*job{
		// These query the database only if the state in memory gives a reason.
		{name: "detect stalls", every: second, runOnce: r.newStallDetector()},
		{name: "alert outages", every: 10 * second, runOnce: r.newOutageAlerter()},
		{name: "delete the settled backlog", every: 2 * second, stage: CatchUp, runOnce: r.deleteSettledBacklog},
		{name: "save destination states", every: second, where: dynamic, stage: CatchUp, runOnce: r.dynamic.save},
		{name: "save statistics", every: 5 * second, runOnce: r.o.Dispatcher.Statistics.FlushIfDue},
		{name: "release idle senders", every: 5 * second, where: dynamic, runOnce: r.dynamic.releaseIdle},

		{name: "send parked events", every: atOnce, on: on(topicParked), runOnce: r.wakeDispatcher},
		// The relay of one shard parks replayed events and notices for the others, and doesn't notify them.
		{name: "send events of other shards", every: second, where: manySlots, runOnce: r.wakeDispatcher},
		{name: "run replays", every: atOnce, on: on(topicReplays), where: leader | firstShard, runOnce: r.runReplays},
		{name: "apply erasures", every: atOnce, on: on(topicErasures), runOnce: r.applyErasures},
		{
			name: "apply cancellations", every: atOnce, on: on(topicCancelled),
			where: leader | firstShard, stage: Housekeeping, runOnce: r.applyCancellations,
		},
		{name: "follow a reshard", every: second, on: on(topicShards), where: oneSlot, runOnce: r.leaveIfResharded},
		{name: "unblock lanes", every: second, on: on(topicUnblock), where: leader, runOnce: r.unblock},
		{name: "count parked events", every: 5 * second, on: on(topicSettled, topicParked), runOnce: r.limitParked},
		{
			name: "clean up destinations", every: 5 * second, on: on(topicDestinations, topicParked),
			where: dynamic, stage: CatchUp, runOnce: r.cleanUpDestinations,
		},
		{
			name: "abandon removed destinations", every: 10 * second, on: on(topicParked),
			where: firstShard, runOnce: r.newAbandoner(),
		},
		{
			name: "check the outbox", every: 10 * second, on: on(topicCatalog, topicContinuity),
			where: leader, runOnce: r.checkOutbox,
		},
		{
			name: "verify the stream", every: verifyEvery, on: on(topicSettled, topicOutbox, topicCatalog, topicContinuity),
			where: leader, stage: CatchUp, runOnce: r.verifyStream,
		},
		{
			name: "search for missed rows", every: 10 * second, on: sweepTopics,
			where: leader | firstShard, stage: CatchUp, runOnce: r.sweep,
		},
		{
			name: "save a checkpoint", every: r.o.Saver.Every,
			where: leader | firstShard, stage: Housekeeping, runOnce: r.saveCheckpoint,
		},
		{
			name: "mark rows again", every: second, on: on(topicSettled, topicUnmarked),
			where: firstShard | marking, stage: Housekeeping, runOnce: r.retryMarks,
		},
		{
			name: "record transaction times", every: r.o.Retention.ClockInterval(), on: on(topicSettled, topicOutbox),
			where: leader | firstShard, runOnce: r.o.Retention.RecordTransactions,
		},
		{
			name: "delete expired rows", every: 60 * second, on: on(topicSettled, topicOutbox, topicParked),
			where: leader | firstShard, runOnce: r.trim,
		},
		{name: "read slot metrics", every: 10 * second, on: on(topicSlots), where: firstShard, runOnce: r.readSlot},
		{
			name: "read table metrics", every: 10 * second, where: firstShard, runOnce: r.readTables,
			on: on(topicSettled, topicOutbox, topicParked, topicReplays, topicUnmarked, topicHeld, topicDestinations),
		},
	}
	has := leader // It changes, so each run checks it.
	for condition, holds := range map[scope]bool{
		firstShard: r.Shard().First(), dynamic: r.dynamic != nil, marking: r.o.Processed != nil,
		oneSlot: !r.isLeased(), manySlots: r.isLeased(),
	} {
		if holds {
			has |= condition
		}
	}
	return slices.DeleteFunc(all, func(j *job) bool { return j.where&^has != 0 })
}

// RunStage runs the jobs of a stage once, beside Run. A standby leaves them to the process that streams.
func (r *Relay) RunStage(ctx context.Context, stage Stage) {
	for _, j := range r.jobs {
		if j.stage == stage && r.IsStreaming() && ctx.Err() == nil {
			_ = j.run(ctx, r.log) // It logs its error, and the next run retries.
		}
	}
}

func (j *job) run(ctx context.Context, log zerolog.Logger) error {
	j.running.Lock()
	defer j.running.Unlock()
	err := j.runOnce(ctx)
	if err != nil && !errors.Is(err, errUnfinished) && ctx.Err() == nil {
		log.Warn().Err(err).Str("job", j.name).Msg("a periodic job failed; retrying")
	}
	return err
}

// scheduler runs jobs when their topics are published.
type scheduler struct {
	topics    *wakeup.Topics
	streaming func() bool
	log       zerolog.Logger
}

const (
	// idleInterval is how often a job runs without any change, for work that comes with time, such as expired rows.
	idleInterval = 15 * time.Minute
	// leaderCheck is how often a job that waits for its relay to stream looks at the state in memory.
	leaderCheck = 250 * time.Millisecond
)

// run runs a job until ctx ends. place, from 0 to 1, spreads the idle runs of all jobs over idleInterval.
func (s scheduler) run(ctx context.Context, j *job, place float64) {
	changed, unsubscribe := s.topics.Subscribe(j.on...)
	defer unsubscribe()
	idleEvery := tempo.Scale(idleInterval)
	idle := time.NewTimer(idleEvery + time.Duration(place*float64(idleEvery)))
	defer idle.Stop()
	for again := true; ctx.Err() == nil; {
		if !again && len(j.on) > 0 {
			select {
			case <-changed:
			case <-idle.C:
				idle.Reset(idleEvery)
			case <-ctx.Done():
			}
		}
		for j.where&leader != 0 && !s.streaming() && ctx.Err() == nil {
			_ = backoff.Sleep(ctx, leaderCheck) // The loop checks ctx.
		}
		if ctx.Err() != nil {
			return
		}
		changed.Take() // This run covers all changes so far.
		began := time.Now()
		err := j.run(ctx, s.log)
		wait := j.every - time.Since(began)
		if again = err != nil; again && !errors.Is(err, errUnfinished) {
			wait = min(max(wait, tempo.Scale(time.Second)), tempo.Scale(10*time.Second))
		}
		_ = backoff.Sleep(ctx, wait) // The loop checks ctx.
	}
}

// wakeDispatcher also applies the discards that no command waits for, such as those by SQL.
func (r *Relay) wakeDispatcher(ctx context.Context) error {
	r.dispatcher.Wake()
	return r.dispatcher.ApplyDiscards(ctx)
}

func (r *Relay) runReplays(ctx context.Context) error {
	return r.replays.RunOnce(postgres.WithLimit(ctx, statementTimeout))
}

// saveCheckpoint waits for the stream's first confirmation, so that the first checkpoint is saved soon after the start.
func (r *Relay) saveCheckpoint(ctx context.Context) error {
	for r.IsStreaming() && r.stream.Status().Confirmed == 0 {
		if err := backoff.Sleep(ctx, leaderCheck); err != nil {
			return err
		}
	}
	return r.keeper.RunOnce(ctx)
}

func (r *Relay) retryMarks(ctx context.Context) error { return unfinishedIf(r.retrier.RunOnce(ctx)) }

func (r *Relay) trim(ctx context.Context) error {
	return r.o.Retention.Trim(postgres.WithLimit(ctx, statementTimeout))
}
