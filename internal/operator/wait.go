package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
)

// WaitOutcome says why a wait has ended.
type WaitOutcome string

// The outcomes of a wait.
const (
	WaitDelivered WaitOutcome = "delivered"
	WaitDead      WaitOutcome = "dead"
	WaitDiscarded WaitOutcome = "discarded"
	WaitUnmatched WaitOutcome = "unmatched"
	WaitUnknown   WaitOutcome = "unknown"
	WaitTimedOut  WaitOutcome = "timeout"
)

// WaitRequest says what to wait for.
type WaitRequest struct {
	ID      string // "" waits for all events that are committed by now.
	Outbox  string // chooses between outboxes that use the same ids
	Timeout time.Duration
}

// WaitResult is the state of the events when a wait has ended.
type WaitResult struct {
	Outcome     WaitOutcome `json:"outcome"`
	Reason      string      `json:"reason,omitempty"`
	Fates       []Fate      `json:"destinations,omitempty"` // only in the wait for one event
	Mismatches  []Mismatch  `json:"schema_mismatches,omitempty"`
	Unlisted    []string    `json:"unlisted_types,omitempty"` // event types that the catalog lacks
	IsUnchecked bool        `json:"unchecked,omitempty"`      // The check of some events against their schemas has failed.
}

// Wait returns when the events are delivered, when they can't be delivered without an operator, or after the timeout.
// It reads only what the relay has recorded, so it works in any process.
func (s *Events) Wait(ctx context.Context, r WaitRequest) (WaitResult, error) {
	if r.ID == "" && r.Outbox != "" {
		return WaitResult{}, Invalidf("an outbox can be chosen only with the id of an event")
	}
	if !s.o.Relay {
		return WaitResult{}, Invalidf("wait for events: the config has no destinations")
	}
	w := s.newWaiter(r)
	check := w.checkAll
	if r.ID != "" {
		check = w.checkEvent
	}
	result, err := w.poll(ctx, check)
	if err != nil {
		return result, err
	}
	if result.Reason == notPassed && len(w.unread) > 0 {
		result.Reason = "the relay doesn't read these new outboxes yet: " + provision.ShortList(w.unread)
	}
	if result.Outcome == WaitTimedOut && !s.Streaming(ctx) {
		result.Reason = "no relay is running"
	}
	w.checkCatalog(ctx, &result)
	return result, nil
}

// waiter is the state of one wait.
type waiter struct {
	*Events
	request WaitRequest
	shards  *sharding.Store
	target  string       // The awaited events were committed before this position.
	event   *EventDetail // as last read
	checked bool         // The event was looked up.
	unread  []string     // outboxes that no stream reads yet
}

func (s *Events) newWaiter(r WaitRequest) *waiter {
	p := s.o.Provision
	return &waiter{Events: s, request: r, shards: sharding.NewStore(s.o.Pool, p.Schema, p.BaseSlot, p.Shard.Of)}
}

// poll repeats a check until its outcome is not WaitTimedOut, or the time is over.
func (w *waiter) poll(
	ctx context.Context, check func(ctx context.Context, passed bool) (WaitResult, error),
) (result WaitResult, err error) {
	if err := w.setTarget(ctx); err != nil {
		return result, err
	}
	for began := time.Now(); ; {
		// Read the position first. Only records that are read after it are complete.
		passed, err := w.hasPassed(ctx)
		if err == nil {
			result, err = check(ctx, passed)
		}
		waited := time.Since(began)
		mayChange := err == nil && result.Outcome == WaitTimedOut || postgres.IsUnavailable(err)
		if !mayChange || waited >= w.request.Timeout {
			return result, err
		}
		const minPause, maxPause = 20 * time.Millisecond, time.Second
		if err := backoff.Sleep(ctx, min(max(minPause, waited/10), maxPause, w.request.Timeout-waited)); err != nil {
			return result, err
		}
	}
}

// hasPassed reports whether the relay has recorded every event before the target. The first rows of a new table are not
// in the stream: they become a backlog when the relay begins to read the table.
func (w *waiter) hasPassed(ctx context.Context) (_ bool, err error) {
	if w.unread, err = w.o.Registry.Unread(ctx); err != nil || len(w.unread) > 0 {
		return false, err
	}
	return w.shards.HasPassed(ctx, w.target)
}

// afterAllCommits returns a position after every commit so far.
//
// With synchronous_commit off, a commit may not be flushed yet. The slot reads only flushed WAL, and Postgres may take
// 15 s to flush WAL that no commit follows. So if some WAL is not flushed, the statement takes a transaction id. Its
// own commit is then flushed within wal_writer_delay.
const afterAllCommits = `SELECT CASE WHEN inserted <= flushed THEN flushed
		WHEN pg_current_xact_id() IS NOT NULL THEN inserted END::text
	FROM pg_current_wal_insert_lsn() AS inserted, pg_current_wal_flush_lsn() AS flushed`

func (w *waiter) setTarget(ctx context.Context) error {
	target, err := postgres.Get[string](ctx, w.o.Pool, "read the server's position", afterAllCommits)
	if err == nil {
		w.target = target
	}
	return err
}

const notPassed = "the relay has not settled everything that was committed before the wait"

// checkAll and checkEvent return the result that a wait would have if it ended now.
func (w *waiter) checkAll(ctx context.Context, passed bool) (WaitResult, error) {
	if !passed {
		return WaitResult{Outcome: WaitTimedOut, Reason: notPassed}, nil
	}
	var parked, dead int
	err := w.o.Pool.QueryRow(ctx, w.o.Provision.Expand(`SELECT count(*) FILTER (WHERE state <> 'DEAD'),
			count(*) FILTER (WHERE state = 'DEAD') FROM {schema}.dead_letters
		WHERE (state IN ('SCHEDULED', 'DEAD') OR state = 'DELAYED' AND deliver_at <= now())
		AND (commit_lsn < $1::text::pg_lsn OR system_id <> ALL (`+identity.Same(w.o.Provision.Schema)+`))`),
		w.target).Scan(&parked, &dead)
	switch {
	case err != nil:
		return WaitResult{}, postgres.Failed("count parked events and dead letters", err)
	case dead > 0:
		reason := fmt.Sprintf("%d dead, %d parked; see cdc-relay dlq list", dead, parked)
		return WaitResult{Outcome: WaitDead, Reason: reason}, nil
	case parked > 0:
		return WaitResult{Outcome: WaitTimedOut, Reason: fmt.Sprintf("%d parked; see cdc-relay dlq list", parked)}, nil
	}
	return WaitResult{Outcome: WaitDelivered}, nil
}

func (w *waiter) checkEvent(ctx context.Context, passed bool) (_ WaitResult, err error) {
	event, err := w.Get(ctx, w.request.ID, w.request.Outbox)
	if err != nil {
		return WaitResult{}, err
	}
	wasUnknown := w.event == nil && w.checked
	if wasUnknown && event != nil { // The event may have been committed after the wait began.
		if err := w.setTarget(ctx); err != nil {
			return WaitResult{}, err
		}
		passed = false
	}
	w.event, w.checked = event, true
	if w.event == nil {
		return w.judgeUnknown(passed), nil
	}
	if others := w.event.AlsoIn; len(others) > 0 {
		return WaitResult{}, w.severalOutboxes(w.request.ID, append(others, w.event.Outbox))
	}
	result := WaitResult{Fates: slices.Clone(w.event.Fates)}
	result.Outcome, result.Reason = w.judge(w.event, passed)
	if result.Outcome == WaitDelivered || !w.event.InOutbox {
		result.Fates = slices.DeleteFunc(result.Fates, func(f Fate) bool { return f.State == NoRecord })
	}
	return result, err
}

// judgeUnknown returns the result for an event without a row and without a record.
func (w *waiter) judgeUnknown(passed bool) WaitResult {
	const noRecord = "no row, delivery or dead letter has this id"
	switch {
	case !passed:
		return WaitResult{Outcome: WaitTimedOut, Reason: notPassed}
	case !w.o.DeliveryLog:
		return WaitResult{Outcome: WaitUnknown, Reason: noRecord + ", and delivery_log.enabled is false"}
	case w.o.ReadsMessages: // An unmatched message leaves no trace.
		return WaitResult{Outcome: WaitUnmatched, Reason: noRecord + ": it matches no destination, or was not committed"}
	}
	return WaitResult{Outcome: WaitUnknown, Reason: noRecord + ": it was not committed, or its row was deleted"}
}

func (w *waiter) judge(e *EventDetail, passed bool) (_ WaitOutcome, reason string) {
	at := make(map[FateState][]string)
	for _, f := range e.Fates {
		at[f.State] = append(at[f.State], f.Destination)
	}
	delivered, unmatched, unrecorded := len(at[Delivered]), len(at[NotMatched]), len(at[NoRecord])
	processed := e.Processed != nil && *e.Processed
	// A destination that seems not to match may have had other rules at the commit.
	settled := passed || processed || delivered == len(e.Fates) && delivered > 0 && e.Omitted == 0
	switch {
	case at[Dead] != nil:
		return WaitDead, "it is a dead letter at " + strings.Join(at[Dead], ", ")
	case at[Discarded] != nil:
		return WaitDiscarded, "it was discarded at " + strings.Join(at[Discarded], ", ")
	case at[Delayed] != nil:
		return WaitTimedOut, "it is delayed, and its deliver_at has not come"
	case delivered+unmatched+unrecorded < len(e.Fates):
		return WaitTimedOut, "it is not delivered to every destination yet"
	case !settled:
		return WaitTimedOut, notPassed
	case delivered > 0, unrecorded > 0 && !w.o.DeliveryLog:
		return WaitDelivered, ""
	case unrecorded > 0 && processed:
		return WaitUnknown, "the row is processed, but the delivery log has no entry"
	case unrecorded > 0:
		return WaitTimedOut, "the delivery log has no entry"
	}
	return WaitUnmatched, "it matches no destination"
}

// checkCatalog checks the awaited event, or else the latest events, against the catalog. A failure to read the events
// doesn't change the outcome.
func (w *waiter) checkCatalog(ctx context.Context, result *WaitResult) {
	types := w.Catalog()
	var unchecked []error
	switch e := w.event; {
	case len(types) == 0:
	case w.request.ID == "":
		report := w.CheckRecentEvents(postgres.WithoutLockWaits(ctx), time.Second)
		for _, err := range report.Errors {
			unchecked = append(unchecked, fmt.Errorf("events were not checked against their schemas: %w", err))
		}
		if err := report.Unchecked.Err(); err != nil {
			unchecked = append(unchecked, err)
		}
		result.Mismatches, result.Unlisted = report.Mismatches, report.Unlisted
	case e != nil && e.Payload != nil && string(e.Payload) != outbox.ErasedPayload:
		if _, isListed := types.Find(e.EventType); !isListed {
			result.Unlisted = []string{e.EventType}
		}
		problems, err := w.newSchemaChecker().check(&outbox.Event{
			EventType: e.EventType, Payload: e.Payload, Headers: e.Headers,
		})
		if err != nil {
			unchecked = append(unchecked, Unchecked{Events: 1, EventType: e.EventType, EventID: e.OutboxID}.Err())
		}
		if problems != nil {
			result.Mismatches = []Mismatch{{EventType: e.EventType, Events: 1, EventID: e.OutboxID, Problems: problems}}
		}
	}
	for _, err := range unchecked {
		result.IsUnchecked = true
		_ = warn(ctx, err) // The result says so too.
	}
}
