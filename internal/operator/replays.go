package operator

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
	"github.com/cdc-relay/cdc-relay/internal/store/replay"
	"github.com/cdc-relay/cdc-relay/internal/store/replay/saved"
)

// longCount is the number of deliveries from which the count of a replay takes about half a second.
const longCount = 100_000

// EstimateReplay returns a line to show while PlanReplay counts, or "" if the count will be quick. It also returns ""
// for an invalid request, which PlanReplay reports.
func (s *Service) EstimateReplay(ctx context.Context, r replay.Request) string {
	var err error
	r.Destinations, err = s.resolveDestinations(ctx, r.Destinations)
	if err != nil {
		return ""
	}
	n, err := s.o.Replays.Estimate(ctx, r)
	if err != nil || n < longCount {
		return ""
	}
	unit := int64(math.Pow10(len(strconv.FormatInt(n, 10)) - 2)) // A sample is exact to only two digits.
	text := fmt.Sprintf("about %d deliveries", (n+unit/2)/unit*unit)
	if len(r.EventTypes) > 0 || r.AggregateID != "" {
		text += " before the filter on event types and aggregates"
	}
	return text + "; counting them"
}

// PlanReplay counts the deliveries that a replay would send, and those that it cannot send.
func (s *Service) PlanReplay(ctx context.Context, r replay.Request) (plan replay.Plan, err error) {
	if err := r.Check(); err != nil {
		return plan, InvalidError{err}
	}
	r.Destinations, err = s.resolveDestinations(ctx, r.Destinations)
	if err != nil {
		return plan, err
	}
	for _, period := range [][2]*time.Time{{r.Since, r.Until}, {r.DeliveredSince, r.DeliveredUntil}} {
		if since, until := period[0], period[1]; since != nil && until != nil {
			if err := s.checkFilter(ctx, nil, *since, *until); err != nil {
				return plan, err
			}
		}
	}
	plan, err = s.o.Replays.Plan(ctx, r)
	if err != nil {
		return plan, err
	}
	reasons, err := s.inactiveDestinations(ctx, plan)
	plan.Omit(reasons)
	return plan, err
}

// resolveDestinations replaces patterns by the names that match them, and warns about unknown names.
func (s *Service) resolveDestinations(ctx context.Context, patterns []string) (names []string, err error) {
	for _, name := range patterns {
		if strings.TrimSpace(name) == "" { // As a filter, an empty name would match every destination.
			return nil, Invalidf("the name of a destination is empty")
		}
		matching := []string{name}
		f, err := s.resolve(ctx, deadletter.Filter{Destination: name})
		if err == nil && f.Destination == "" {
			matching, err = s.o.Letters.DestinationNames(ctx, f, s.o.Static())
		}
		if err != nil {
			return nil, err
		}
		names = append(names, matching...)
	}
	return names, nil
}

// inactiveDestinations returns, by name, why destinations of a plan receive no events.
func (s *Service) inactiveDestinations(ctx context.Context, p replay.Plan) (reasons map[string]string, err error) {
	var names []string
	for _, c := range p.Counts {
		if !slices.Contains(s.o.Static(), c.Destination) {
			names = append(names, c.Destination)
		}
	}
	var states map[string]destination.State
	if s.o.Dynamic && len(names) > 0 {
		states, err = s.o.Rows.States(ctx, names)
		if err != nil {
			return nil, err
		}
	}
	reasons = make(map[string]string)
	for _, name := range names {
		if state, exists := states[name]; !exists {
			reasons[name] = "destination " + name + " no longer exists"
		} else if state != destination.Active {
			reasons[name] = "destination " + name + " is " + strings.ToLower(string(state))
		}
	}
	return reasons, nil
}

// DefaultRate is the default rate of a replay.
const DefaultRate = 1000

// StartReplay creates a job that the streaming relay starts within a second. rate is in deliveries a second; 0 is
// unlimited.
func (s *Service) StartReplay(ctx context.Context, actor string, p replay.Plan, rate float64) (replay.Job, error) {
	id := s.o.NewID()
	detail := map[string]any{
		"from_lsn": p.FromLSN, "until_lsn": p.UntilLSN, "source": p.Source, "total": p.Total, "rate": rate,
		"filter": p.Filter,
	}
	outcome := fmt.Sprintf("%d to send", p.Total)
	if p.Uncounted {
		outcome = "an unknown number to send"
	}
	refusal, err := s.whyRefused(ctx, p)
	if err != nil {
		return replay.Job{}, err
	}
	err = s.Audit(ctx, Intent{actor, "replay.start", id, detail}, func() (string, error) {
		if refusal != "" {
			return refusal, s.o.Replays.Refuse(ctx, id, p, refusal)
		}
		return outcome, s.o.Replays.Create(ctx, id, p, rate)
	})
	if err != nil {
		return replay.Job{}, err
	}
	return s.Replay(ctx, id)
}

// whyRefused returns a reason if a plan is empty, and names only unknown destinations. Its job must not look like a
// success.
func (s *Service) whyRefused(ctx context.Context, p replay.Plan) (string, error) {
	if p.Total > 0 || len(p.Impossible) > 0 || len(p.Destinations) == 0 {
		return "", nil
	}
	for _, name := range p.Destinations {
		_, known, err := s.o.Letters.Destination(ctx, deadletter.Filter{Destination: name}, s.o.Static())
		if err != nil || known {
			return "", err
		}
	}
	return s.withSimilarName(ctx, p.Destinations[0]).Error(), nil
}

// Replays returns the latest jobs, without actors and without replays of dead letters.
func (s *Service) Replays(ctx context.Context, limit int) ([]replay.Job, error) {
	return s.o.Replays.List(ctx, limit)
}

// CancelReplay ends a job. Its parked events return to their previous state: dead, missing or delivered. Once it
// has returned, no request of the job starts. If a relay doesn't confirm this, the caller gets a warning.
func (s *Service) CancelReplay(ctx context.Context, actor, id string) (job replay.Job, err error) {
	job, err = s.Replay(ctx, id)
	if err != nil {
		return job, err
	}
	if job.Source == replay.FromLetters {
		return job, Invalidf("replay %s has scheduled dead letters: pause their destination, or discard them", id)
	}
	err = s.Audit(ctx, Intent{actor, "replay.cancel", id, nil}, func() (string, error) {
		job, err = s.o.Replays.Cancel(ctx, id)
		if err != nil {
			return "", err
		}
		withdrawn, err := s.o.Letters.Withdraw(ctx, id)
		return fmt.Sprintf("%s, %d parked withdrawn", job.State, withdrawn), err
	})
	if err != nil || job.State != replay.Cancelled {
		return job, err
	}
	if err := cmp.Or(s.awaitWithdrawal(ctx, "cancel"), s.o.Replays.Recount(ctx, id)); err != nil {
		return job, err
	}
	return s.o.Replays.Get(ctx, id)
}

// unnamedCheckpoints is how many of the checkpoints that are saved every minute are listed.
const unnamedCheckpoints = 10

// Checkpoints returns the named checkpoints, and the latest of the checkpoints that are saved every minute. If all is
// true, it returns every checkpoint.
func (s *Service) Checkpoints(ctx context.Context, all bool) ([]saved.Checkpoint, error) {
	if all {
		return s.o.Checkpoints.List(ctx, saved.Which{})
	}
	found, err := s.o.Checkpoints.List(ctx, saved.Which{Named: true})
	if err != nil {
		return nil, err
	}
	recent, err := s.o.Checkpoints.List(ctx, saved.Which{Limit: unnamedCheckpoints})
	unnamed := slices.DeleteFunc(recent, func(c saved.Checkpoint) bool { return c.Name != "" })
	return append(found, unnamed...), err
}

// Checkpoint returns a named checkpoint.
func (s *Service) Checkpoint(ctx context.Context, name string) (saved.Checkpoint, error) {
	return s.o.Checkpoints.Get(ctx, name)
}

// SaveCheckpoint saves the LSN below which everything is settled. With hold the server keeps its WAL.
func (s *Service) SaveCheckpoint(
	ctx context.Context, actor, name, label string, hold bool,
) (c saved.Checkpoint, err error) {
	detail := map[string]any{"label": label, "hold": hold}
	err = s.Audit(ctx, Intent{actor, "checkpoint.save", name, detail}, func() (string, error) {
		c, err = s.o.Checkpoints.Save(ctx, name, label, hold)
		return "saved at " + c.LSN, err
	})
	return c, err
}

// DropCheckpoint deletes a checkpoint, and lets the server remove the WAL that it holds.
func (s *Service) DropCheckpoint(ctx context.Context, actor, name string) error {
	return s.Audit(ctx, Intent{actor, "checkpoint.drop", name, nil}, func() (string, error) {
		return "dropped", s.o.Checkpoints.Drop(ctx, name)
	})
}

// ReplayFilter selects replays. Its zero value selects all.
type ReplayFilter struct {
	Destination string // also selects the replays to all destinations
	Actor       string // a part of the actor
	After       string // the last id of the previous page
	id          string
}

// replayRecord is a job with its actor or, if Letters is set, the entry of the audit log for a replay of dead letters.
type replayRecord struct {
	ID      string
	At      time.Time
	Actor   string
	Letters *deadletter.Filter
}

const selectReplayRecords = `WITH records AS (
		SELECT r.id, r.created_at AS at, coalesce(a.actor, '') AS actor, NULL::jsonb AS letters, r.destinations
		FROM {schema}.replays r LEFT JOIN {schema}.audit a ON a.action = 'replay.start' AND a.subject = r.id
		UNION ALL
		SELECT subject, at, actor, detail, array_remove(ARRAY[detail ->> 'destination'], NULL)
		FROM {schema}.audit WHERE action = 'dead-letters.replay')
	SELECT id, at, actor, letters FROM records
	WHERE @id IN ('', id) AND strpos(actor, @actor) > 0
		AND (@names::text[] IS NULL
			OR coalesce(letters -> 'destinations' ?| @names, destinations = '{}' OR destinations && @names))
		AND (@after = '' OR (at, id) < (SELECT at, id FROM records WHERE id = @after))
	ORDER BY at DESC, id DESC LIMIT @limit`

// ReplayHistory lists replays of delivered events and of dead letters with their actors, the latest first.
func (s *Service) ReplayHistory(ctx context.Context, f ReplayFilter, limit int) ([]replay.Job, error) {
	names, err := s.resolveDestinations(ctx, listOf(f.Destination))
	if err != nil {
		return nil, err
	}
	records, err := postgres.Select(ctx, s.o.Pool, "list replays", pgx.RowToStructByPos[replayRecord],
		s.o.Provision.Expand(selectReplayRecords),
		pgx.NamedArgs{"id": f.id, "actor": f.Actor, "names": names, "after": f.After, "limit": limit})
	if err != nil {
		return nil, err
	}
	jobs := make([]replay.Job, len(records))
	for i, r := range records {
		if r.Letters != nil {
			jobs[i], err = s.letterJob(ctx, r)
		} else {
			jobs[i], err = s.o.Replays.Get(ctx, r.ID)
		}
		if err != nil {
			return nil, err
		}
		jobs[i].Actor = r.Actor
	}
	return jobs, nil
}

// Replay returns one entry of ReplayHistory.
func (s *Service) Replay(ctx context.Context, id string) (replay.Job, error) {
	jobs, err := s.ReplayHistory(ctx, ReplayFilter{id: id}, 1)
	if err != nil || len(jobs) == 0 || id == "" {
		return replay.Job{}, cmp.Or(err, fmt.Errorf("%w: %s", replay.ErrNotFound, id))
	}
	return jobs[0], nil
}

// letterJob describes a retry of dead letters by the retry's record and the letters' current states.
func (s *Service) letterJob(ctx context.Context, r replayRecord) (replay.Job, error) {
	retry, err := s.o.Letters.RetryRecord(ctx, r.ID)
	if err != nil {
		return replay.Job{}, err
	}
	p, err := s.o.Letters.Progress(ctx, r.ID)
	job := replay.Job{
		ID: r.ID, State: replay.Done, Source: replay.FromLetters, CreatedAt: r.At,
		Delivered: int64(p.Delivered), Parked: int64(p.Scheduled), Dead: int64(p.Dead), Skipped: int64(p.Discarded),
		Total: int64(p.Delivered + p.Scheduled + p.Dead + p.Discarded),
		Filter: replay.Filter{
			Destinations: listOf(r.Letters.Destination), EventTypes: parse.List(r.Letters.EventType),
			AggregateID: r.Letters.AggregateID, Since: OptionalTime(r.Letters.Since), Until: OptionalTime(r.Letters.Until),
		},
	}
	if err == nil && len(job.Destinations) == 0 && len(r.Letters.IDs) > 0 {
		job.Destinations, err = postgres.Select(ctx, s.o.Pool, "read the destinations of a replay", pgx.RowTo[string],
			s.o.Provision.Expand(`SELECT DISTINCT destination FROM {schema}.dead_letters WHERE id = ANY ($1)`), r.Letters.IDs)
	}
	switch {
	case retry.State == deadletter.RetryFailed:
		job.State, job.Reason = replay.Failed, retry.Reason
	case retry.State == deadletter.RetryInterrupted:
		job.State = replay.Cancelled
	case p.Soon() > 0:
		job.State = replay.Running
	}
	if retry.Total > job.Total {
		job.Reason = cmp.Or(job.Reason, fmt.Sprintf("%d were replayed again since, or have expired", retry.Total-job.Total))
		job.Total = retry.Total
	}
	return job, err
}

// listOf returns nil for an empty name.
func listOf(name string) []string {
	if name == "" {
		return nil
	}
	return []string{name}
}
