package inbox

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/inbox/internal/schedule"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/listing"
)

// callStart orders the calls of a handler: by the time of the claim, and within a claim by arrival. The ends of calls
// would mislead, because a slow success can end after an outage has begun.
type callStart struct {
	at  time.Time
	seq int64
}

func (s callStart) isAfter(other callStart) bool {
	return cmp.Or(s.at.Compare(other.at), cmp.Compare(s.seq, other.seq)) > 0
}

// handlerCall is a call of a handler that has ended.
type handlerCall struct {
	start     callStart
	group     schedule.GroupKey
	entity    string // the id if the event has no entity key
	eventType string
	kind      string // See handlerError. A call with a verdict has the kind of the event's previous attempt, or "".
}

func (c claim) asCall(kind string) handlerCall {
	return handlerCall{callStart{c.claimedAt, c.seq}, c.group(), cmp.Or(c.EntityKey, c.ID), c.Type, kind}
}

// recentCalls sums up the calls for one partner. A call may be added late, and more than once.
type recentCalls struct {
	lastVerdict handlerCall
	workedTypes map[string]bool
	failures    []handlerCall // after lastVerdict; at most minOutageEntities for each kind and type
}

// maxRemembered bounds the memory if the errors or the types all differ.
const maxRemembered = 300

func (r *recentCalls) addVerdict(c handlerCall) {
	if r.workedTypes == nil {
		r.workedTypes = make(map[string]bool)
	}
	if len(r.workedTypes) < maxRemembered {
		r.workedTypes[c.eventType] = true
	}
	if c.start.isAfter(r.lastVerdict.start) {
		r.lastVerdict, r.failures = c, nil
	}
}

func (r *recentCalls) addFailure(c handlerCall) {
	if r.lastVerdict.start.isAfter(c.start) {
		return
	}
	r.removeFailure(c)
	var similar []int
	for i, f := range r.failures {
		if f.kind == c.kind && f.eventType == c.eventType {
			similar = append(similar, i)
		}
	}
	if len(similar) == minOutageEntities {
		r.failures = slices.Delete(r.failures, similar[0], similar[0]+1)
	}
	r.failures = append(r.failures[max(0, len(r.failures)-maxRemembered):], c)
}

func (r *recentCalls) removeFailure(c handlerCall) {
	r.failures = slices.DeleteFunc(r.failures, func(f handlerCall) bool {
		return f.entity == c.entity && f.kind == c.kind
	})
}

// alike counts the entities with a kind of failure. isNewType says that their events have one type, and that the
// handler has worked only for other types.
func (r *recentCalls) alike(kind string) (entities int, isNewType bool) {
	var types []string
	for _, f := range r.failures {
		if f.kind == kind {
			types = append(types, f.eventType)
		}
	}
	knowsTypes := len(r.workedTypes) > 0 && len(r.workedTypes) < maxRemembered
	return len(types), knowsTypes && len(slices.Compact(types)) == 1 && !r.workedTypes[types[0]]
}

// storedCalls has the calls of all processes, also from before a restart.
type storedCalls interface {
	// appliedCalls returns the latest applied event of each type.
	appliedCalls(ctx context.Context, partner string) []handlerCall
	// failedCalls returns the open events whose last attempt had a kind of failure, unless they are known to be bad.
	failedCalls(ctx context.Context, partner, kind string) []handlerCall
}

// No index has the partner, so these statements read a fixed number of all partners' events.
const (
	selectApplied = `SELECT seq, partner_name, ` + storedTenant + `, '', event_type,
		 coalesce(history -> -2 ->> 'kind', ''), ` + lastBegan + ` FROM (
		SELECT DISTINCT ON (partner_name, event_type) * FROM (
			SELECT i.seq, i.partner_name, i.outcome, i.processed_at, coalesce(i.event_type, '') AS event_type, i.history,
				i.headers
			FROM %s i` + listing.InIndexOrder + ` WHERE i.status = 'PROCESSED' ORDER BY i.seq DESC LIMIT 1000) latest
		WHERE partner_name = ANY ($1::text[]) AND outcome = 'APPLIED'
		ORDER BY partner_name, event_type, processed_at DESC) i
	WHERE history -> -1 ->> 'what' = 'APPLIED'`

	selectFailed = `SELECT seq, partner_name, '', entity,
		 coalesce(event_type, ''), $2::text, ` + lastBegan + ` FROM (
		SELECT i.seq, i.partner_name, coalesce(i.entity_key, i.id::text) AS entity, i.event_type, i.history
		FROM %s i` + listing.InIndexOrder + ` WHERE ` + isOpenIndexed + ` ORDER BY i.seq LIMIT 1000) oldest
	WHERE partner_name = $1 AND history -> -1 ->> 'kind' = $2 AND history -> -1 -> 'own_fault' IS NULL`

	lastBegan = `coalesce(history -> -1 ->> 'began', history -> -1 ->> 'at', '')`
)

func scanCall(row pgx.CollectableRow) (c handlerCall, err error) {
	var began string
	err = row.Scan(&c.start.seq, &c.group.Partner, &c.group.Tenant, &c.entity, &c.eventType, &c.kind, &began)
	c.start.at = historyTime(began)
	return c, err
}

// historyTime returns the zero time for an invalid text, which only another program writes.
func historyTime(text string) time.Time {
	at, _ := time.Parse(time.RFC3339Nano, text)
	return at
}

func (p *Processor) appliedCalls(ctx context.Context, partner string) []handlerCall {
	return p.readCalls(ctx, selectApplied, []string{partner})
}

func (p *Processor) failedCalls(ctx context.Context, partner, kind string) []handlerCall {
	return p.readCalls(ctx, selectFailed, partner, kind)
}

func (p *Processor) readCalls(ctx context.Context, statement string, args ...any) []handlerCall {
	calls, err := postgres.Select(ctx, p.o.Database, "read the attempts at other inbound events", scanCall,
		fmt.Sprintf(statement, p.table), args...)
	if err != nil {
		p.o.Log.Warn().Err(err).Msg("judging a failure of the inbox handler by the attempts of this process alone")
	}
	return calls
}

// gotVerdict records that the handler works. A successful attempt doesn't prove that, because a state machine can
// decide without the handler.
func (h *health) gotVerdict(partner string, c handlerCall) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.of(partner).calls.addVerdict(c)
}

func (h *health) lastVerdict(partner string) time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.of(partner).calls.lastVerdict.start.at
}

// gotFailure records a failure and those that other processes have seen, and returns the evidence.
func (h *health) gotFailure(partner string, f failedCall, others []handlerCall) evidence {
	h.mu.Lock()
	defer h.mu.Unlock()
	calls := &h.of(partner).calls
	e := evidence{failedCall: f, lastVerdict: calls.lastVerdict}
	calls.removeFailure(f.handlerCall)
	for _, other := range others {
		if other.entity != f.entity {
			calls.addFailure(other)
		}
	}
	if !e.isSuspect() {
		calls.addFailure(f.handlerCall)
	}
	e.alike, e.isNewType = calls.alike(f.kind)
	return e
}
