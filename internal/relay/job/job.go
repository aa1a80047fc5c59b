// Package job runs periodic work when the database has changed, so that an idle relay sends few statements.
package job

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/lib/streak"
)

// Job is periodic work beside the stream.
type Job struct {
	Name  string
	Every time.Duration // minimum time between the starts of two runs
	// On has the topics after which the job runs. Without topics, the job runs at every interval.
	On        []string
	Where     Scope
	Stage     Stage // 0 if a short run doesn't need the job
	TakesLong bool  // One run may take hours without being overdue.
	Guards    bool  // While the job is overdue, events could be missed unnoticed.
	// Work returns ErrUnfinished to run again without a new change. Any other error is logged, and has that effect too.
	Work func(context.Context) error

	running sync.Mutex // Scheduler.RunStage runs beside Scheduler.Run.
	record  record
	streak  streak.Streak
}

// ErrUnfinished is the result of a job that has work left.
var ErrUnfinished = errors.New("the job has work left")

// UnfinishedIf returns ErrUnfinished if a job has work left, and has not failed.
func UnfinishedIf(left bool, err error) error {
	if left && err == nil {
		return ErrUnfinished
	}
	return err
}

// Scope has the conditions under which a relay runs a job. The zero value means always.
type Scope int

// The conditions.
const (
	Streaming     Scope = 1 << iota // The relay streams its slot.
	FirstShard                      // The job covers all shards.
	Dynamic                         // Dynamic destinations are enabled.
	Marking                         // Rows are marked as processed.
	OneSlot                         // No fleet manages the shards.
	ManySlots                       // A fleet manages the shards.
	NamedOutboxes                   // Tables can become outboxes while the relay runs.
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

func (j *Job) run(ctx context.Context, log zerolog.Logger) error {
	j.running.Lock()
	defer j.running.Unlock()
	j.record.begin(time.Now())
	err := j.Work(ctx)
	failure := err
	if errors.Is(err, ErrUnfinished) {
		failure = nil
	}
	j.record.end(time.Now(), failure)
	if failure == nil {
		j.streak.Succeeded(log, j.Name)
	} else if ctx.Err() == nil {
		j.streak.Failed(log.Warn(), j.Name).Err(err).Str("job", j.Name).Msg("a periodic job failed; retrying")
	}
	return err
}
