package replay

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
)

const (
	// runnerLock keeps two relays from running one job, if both act as the leader.
	runnerLock = 0x6364632e // "cdc."
	// maxRecoveries limits the tenants whose recoveries run at the same time. Each recovery holds a window of events.
	maxRecoveries = 4
)

// isRunnable is the condition of the jobs that can proceed. A recovery steps aside while too many of its events are
// parked, so that a receiver that is down holds up no job for another destination. A customer's recovery whose
// destination is no longer active must run in order to end.
var isRunnable = fmt.Sprintf(`state IN ('QUEUED', 'RUNNING') AND (source <> 'outbox' OR parked < %d
		OR tenant IS NOT NULL
			AND NOT EXISTS (SELECT FROM {schema}.destinations d WHERE d.id = destination_ids[1] AND d.state = 'ACTIVE'))
	AND NOT EXISTS (SELECT FROM {schema}.replays e WHERE %s)`, parkedItems, goesFirst)

// goesFirst is the condition under which recovery e must end before an operator's job in replays may begin.
const goesFirst = `e.state IN ('QUEUED', 'RUNNING') AND e.source = 'outbox' AND e.tenant IS NULL
	AND replays.tenant IS NULL AND (e.created_at, e.id) < (replays.created_at, replays.id)
	AND (replays.destination_ids = '{}' OR replays.destination_ids && e.destination_ids)`

// Blockers returns the ids of the jobs that keep an open job from running, and have too many parked events to go on.
func (s *Store) Blockers(ctx context.Context, id string) ([]string, error) {
	return postgres.Select(ctx, s.o.Database, "look for the jobs before replay "+id, pgx.RowTo[string],
		s.sql(`SELECT e.id FROM {schema}.replays, {schema}.replays e
		WHERE replays.id = $1 AND replays.tenant IS NULL AND e.id <> $1 AND e.state = 'RUNNING' AND e.parked >= $2
			AND (e.source <> 'outbox' OR `+goesFirst+`)`), id, parkedItems)
}

// Ahead returns the id of the job that a queued one waits for; "" if it is the next in its queue.
func (s *Store) Ahead(ctx context.Context, queued Job) (string, error) {
	jobs, err := s.runnable(ctx)
	if err != nil {
		return "", err
	}
	first := slices.IndexFunc(jobs, func(j Job) bool { return j.tenant == queued.tenant })
	if first >= 0 && jobs[first].ID != queued.ID {
		return jobs[first].ID, nil
	}
	blockers, err := s.Blockers(ctx, queued.ID)
	return cmp.Or(blockers...), err
}

// AwaitedPosition returns the position that the slot must pass before all open recoveries can send; 0 for none.
func (s *Store) AwaitedPosition(ctx context.Context) (outbox.LSN, error) {
	return postgres.Get[outbox.LSN](ctx, s.o.Database, "look for recoveries that wait for the slot",
		s.sql(`SELECT coalesce(max(until_lsn), '0/0')::text FROM {schema}.replays
		WHERE state IN ('QUEUED', 'RUNNING') AND source = 'outbox'`))
}

// runnable returns the jobs that can proceed, oldest first.
func (s *Store) runnable(ctx context.Context) ([]Job, error) {
	return s.list(ctx, `WHERE `+isRunnable+` ORDER BY created_at, id`)
}

// RunOnce runs jobs until none can proceed. Operators' jobs run one after the other, and so do the recoveries of each
// tenant. These queues run side by side, so that a customer's endpoint holds up no other replay. Only the leader calls
// RunOnce.
func (r *Runner) RunOnce(ctx context.Context) error {
	jobs, err := r.nextJobs(ctx, nil)
	if err != nil || len(jobs) == 0 {
		return err
	}
	lock := identity.Lock(r.o.Store.o.Schema, runnerLock)
	return r.o.Lock.IfUnlocked(ctx, lock, func(ctx context.Context) error { return r.runQueues(ctx, jobs) })
}

func (r *Runner) runQueues(ctx context.Context, jobs []Job) (err error) {
	q := queues{runner: r, running: map[string]bool{}, failed: map[string]time.Time{}, ended: make(chan ending)}
	for {
		q.start(ctx, jobs)
		if len(q.running) == 0 {
			return cmp.Or(err, q.err)
		}
		q.await()
		jobs, err = r.nextJobs(ctx, q.running)
	}
}

// nextJobs returns the jobs that can proceed. It first forgets the runs of ended jobs, except in the running queues.
func (r *Runner) nextJobs(ctx context.Context, running map[string]bool) ([]Job, error) {
	if err := r.ApplyCancels(ctx); err != nil {
		return nil, err
	}
	r.mu.Lock()
	maps.DeleteFunc(r.runs, func(_ string, run *run) bool { return run.isCancelled() && !running[run.job.tenant] })
	r.mu.Unlock()
	return r.o.Store.runnable(ctx)
}

// queues is the state of RunOnce. The keys of the maps are tenants, with "" for the operators.
type queues struct {
	runner  *Runner
	running map[string]bool
	failed  map[string]time.Time // A queue waits for retryAfter after an error.
	ended   chan ending
	err     error // the latest error of a job
}

type ending struct {
	tenant string
	err    error
}

const retryAfter = 10 * time.Second

// start starts the first job of each queue that is idle.
func (q *queues) start(ctx context.Context, jobs []Job) {
	maps.DeleteFunc(q.failed, func(_ string, at time.Time) bool { return time.Since(at) > tempo.Scale(retryAfter) })
	for _, job := range jobs {
		recoveries := len(q.running)
		if q.running[""] {
			recoveries--
		}
		_, resting := q.failed[job.tenant]
		if q.running[job.tenant] || resting || job.isRecovery() && recoveries >= maxRecoveries {
			continue
		}
		q.running[job.tenant] = true
		go func() { q.ended <- ending{job.tenant, q.runner.runJob(ctx, &job)} }()
	}
}

// await waits until a job ends, or new jobs may have been created.
func (q *queues) await() {
	select {
	case e := <-q.ended:
		delete(q.running, e.tenant)
		if e.err != nil {
			q.failed[e.tenant], q.err = time.Now(), e.err
		}
	case <-time.After(pollInterval):
	}
}

// scanAlone runs statements that may read a whole table. Only one job scans at a time, so that the scans need only one
// of the relay's connections and one of the server's processors.
func (r *Runner) scanAlone(ctx context.Context, scan func() error) error {
	if err := r.scans.Acquire(ctx, 1); err != nil {
		return err
	}
	defer r.scans.Release(1)
	return scan()
}
