package inbox

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/inbox/internal/schedule"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/listing"
)

// Backlog describes the oldest pending events of a partner. A time is zero if there is no such event.
type Backlog struct {
	// Since is when the oldest event began to wait: at its arrival, or at the end of a deferral or of its own scheduled
	// retry. Replays don't count.
	Since     time.Time
	DownSince time.Time // The handler has been down since then.
	Throttled bool      // The handler has asked for fewer events.
	Blocked   bool      // The oldest event waits behind the scheduled retry of another event of its entity.
	// From is the seq before which the partner has no pending event.
	From int64

	// Tenant is the tenant that nearly all of the oldest events belong to, or "".
	Tenant string
	// FailingTenant is set if the handler keeps failing for this tenant's events, and has worked for another tenant
	// since. DownSince is then zero.
	FailingTenant string
	TimesOut      bool // The handler is down in that it doesn't answer within its timeout.
	InProgress    bool // A call of the handler for the oldest event has not returned.
}

// backlogSample is how many events of a partner are read, in the order of their arrival.
const backlogSample = 100

// pendingEvent is a row of the sample.
type pendingEvent struct {
	Seq         int64
	Entity      string
	ReceivedAt  time.Time
	NextAttempt *time.Time
	History     []byte
	Tenant      string
	IsClaimed   bool
}

// Backlog reads the oldest pending events of a partner from a seq on. If that is the From of the last result, the cost
// doesn't grow with any partner's backlog. Pass 0 now and then, because a retry reopens earlier events.
func (m *Manager) Backlog(ctx context.Context, partner string, from int64, now time.Time) (Backlog, error) {
	const operation = "read the oldest pending inbound events"
	open := ` FROM ` + m.table + ` i` + listing.InIndexOrder + ` WHERE ` + isOpenIndexed
	last, err := postgres.Get[int64](ctx, m.db, operation,
		`SELECT coalesce((SELECT i.seq`+open+` ORDER BY i.seq DESC LIMIT 1), 0)`)
	if err != nil || last == 0 {
		return Backlog{}, err
	}
	sample, err := postgres.Select(ctx, m.db, operation, pgx.RowToStructByPos[pendingEvent],
		`SELECT i.seq, coalesce(i.entity_key, ''), coalesce(i.received_at::timestamptz, now()), i.next_attempt_at, i.history,
			`+storedTenant+`, i.claimed_until IS NOT NULL`+
			open+` AND i.seq >= $2 AND coalesce(i.partner_name = $1 AND i.status = 'PENDING' AND i.outcome IS NULL, false)
			ORDER BY i.seq LIMIT $3`, partner, from, backlogSample)
	b, suspect := summarizeBacklog(sample, now)
	b.From = last - schedule.LateCommits
	if len(sample) > 0 {
		b.From = min(b.From, sample[0].Seq)
	}
	if err != nil || b.DownSince.IsZero() && suspect.tenant == "" {
		return b, err
	}
	o := Outage{Partner: partner, Tenant: suspect.tenant}
	if o.Tenant != "" { // The sample may be one tenant's import. Probes take the newest events.
		isAlone, err := postgres.Get[bool](ctx, m.db, operation, `SELECT NOT EXISTS (SELECT FROM (
				SELECT i.partner_name, i.history, i.headers`+open+` ORDER BY i.seq DESC LIMIT 1000) i
			WHERE i.partner_name = $1 AND i.history -> -1 ->> 'what' = $2
				AND (`+storedTenant+` <> $3 OR i.history -> -1 ? 'no_connection'))`,
			partner, unreachable, o.Tenant)
		if err != nil {
			return b, err
		}
		if !isAlone {
			o.Tenant = ""
		}
	}
	isOver, err := m.judgeOutage(ctx, &o, cmp.Or(b.DownSince, suspect.since), now)
	if o.OthersWork {
		b.FailingTenant = o.Tenant
	}
	if isOver || o.OthersWork {
		b.DownSince, b.TimesOut = time.Time{}, false
	}
	return b, err
}

// Outage describes the pending events of a partner whose last attempt found their handler down.
type Outage struct {
	Partner string
	Events  int
	// Tenant is set if all the events are this tenant's, and have reached the handler. OthersWork then says that the
	// handler has worked for another tenant since. Only that shows that the failures are the tenant's.
	Tenant     string
	OthersWork bool
	TimesOut   bool // The handler has answered none of the events within its timeout.
}

// Outages returns the outages in the order of their partners. It leaves out a partner whose handler has just applied an
// event, unless the outage is one tenant's.
func (m *Manager) Outages(ctx context.Context) (outages []Outage, err error) {
	type waiting struct {
		Partner, Since, Tenant string
		Count                  int
		TimesOut               bool
	}
	found, err := postgres.Select(ctx, m.db, "count inbound events that wait for their handler",
		pgx.RowToStructByPos[waiting], `SELECT partner, coalesce(min(coalesce(last ->> 'began', last ->> 'at')), ''),
			CASE WHEN min(tenant) = max(tenant) AND NOT bool_or(last ? 'no_connection') THEN min(tenant) ELSE '' END,
			count(*), bool_and(last ? 'timed_out')
		FROM (SELECT coalesce(i.partner_name, '') AS partner, i.history -> -1 AS last, `+storedTenant+` AS tenant
			FROM `+m.table+` i WHERE i.status = 'PENDING' AND i.history -> -1 ->> 'what' = $1) i
		GROUP BY 1 ORDER BY 1`, unreachable)
	for _, w := range found {
		o := Outage{Partner: w.Partner, Events: w.Count, Tenant: w.Tenant, TimesOut: w.TimesOut}
		isOver, err := m.judgeOutage(ctx, &o, historyTime(w.Since), time.Now())
		if err != nil {
			return nil, err
		}
		if !isOver || o.OthersWork {
			outages = append(outages, o)
		}
	}
	return outages, err
}

// Unreachable counts, by partner, the pending events whose last attempt found their handler down. It leaves out a
// partner whose handler has just applied an event, or works for other tenants.
func (m *Manager) Unreachable(ctx context.Context) (map[string]int, error) {
	outages, err := m.Outages(ctx)
	counts := make(map[string]int)
	for _, o := range outages {
		if !o.OthersWork {
			counts[o.Partner] = o.Events
		}
	}
	return counts, err
}

// judgeOutage compares an outage with the latest successes, and sets OthersWork.
func (m *Manager) judgeOutage(ctx context.Context, o *Outage, since, now time.Time) (isOver bool, err error) {
	applied, err := postgres.Select(ctx, m.db, "read the latest applied inbound events", scanCall,
		fmt.Sprintf(selectApplied, m.table), o.Partner)
	hasWorked := func(isOwn bool) bool {
		return slices.ContainsFunc(applied, func(c handlerCall) bool {
			return !c.start.at.Before(since) && (c.group.Tenant == o.Tenant) == isOwn
		})
	}
	o.OthersWork = o.Tenant != "" && hasWorked(false) && !hasWorked(true)
	return worksDespite(since, applied, now), err
}

// worksDespite reports whether a handler works, although events have found it down.
//
// A busy partner can have three bad events in a row at any moment, so an outage needs some seconds without a success. A
// success after the failures holds until the failed events have been attempted again.
func worksDespite(downSince time.Time, applied []handlerCall, now time.Time) bool {
	const minSilence, retriedWithin = 10 * time.Second, maxOutageWait + 30*time.Second
	return slices.ContainsFunc(applied, func(c handlerCall) bool {
		age := now.Sub(c.start.at)
		return age < minSilence || age < retriedWithin && !c.start.at.Before(downSince)
	})
}

// suspect is the only tenant whose events in a sample keep failing, if there is one.
type suspect struct {
	tenant string
	since  time.Time // the earliest of its events' last attempts
}

func summarizeBacklog(sample []pendingEvent, now time.Time) (b Backlog, failing suspect) {
	retrying := make(map[string]bool)                              // by entity
	events, failures := make(map[string]int), make(map[string]int) // by tenant
	down, timedOut := 0, 0
	for _, e := range sample {
		var history []Attempt
		_ = json.Unmarshal(e.History, &history) // Unmarshal skips the values that another program has given other types.
		past := summarizeFailures(history, "")
		events[e.Tenant]++
		if past.lastOutcome != "" {
			failures[e.Tenant]++
			if failing.since.IsZero() || past.lastBegan.Before(failing.since) {
				failing.since = past.lastBegan
			}
		}
		if !past.downSince.IsZero() {
			if down++; history[len(history)-1].TimedOut {
				timedOut++
			}
			if b.DownSince.IsZero() || past.downSince.Before(b.DownSince) {
				b.DownSince = past.downSince
			}
		}
		b.Throttled = b.Throttled || len(history) > 0 && history[len(history)-1].What == throttled
		switch since := e.waitingSince(history); {
		case since.After(now):
			retrying[e.Entity] = e.Entity != ""
		case b.Since.IsZero() || since.Before(b.Since):
			b.Since, b.Blocked, b.InProgress = since, retrying[e.Entity], e.IsClaimed
		}
	}
	for tenant, n := range events {
		if 4*n > 3*len(sample) {
			b.Tenant = tenant
		}
		if len(failures) == 1 && (failures[tenant] >= failingAfter || failures[tenant] > 0 && down > 0) {
			failing.tenant = tenant
		}
	}
	b.TimesOut = down > 0 && timedOut == down
	return b, failing
}

// waitingSince returns the end of the event's last intended wait, or its arrival.
func (e pendingEvent) waitingSince(history []Attempt) time.Time {
	since := e.ReceivedAt
	for i, a := range history {
		switch {
		case a.What == unreachable, a.What == throttled, a.What == brokenOff:
		case i == len(history)-1 && e.NextAttempt != nil:
			since = *e.NextAttempt
		default: // The wait has ended by the next attempt.
			if at, err := time.Parse(time.RFC3339Nano, history[min(i+1, len(history)-1)].At); err == nil {
				since = at
			}
		}
	}
	return since
}

// ExpectedBy returns when a partner's next event is overdue: after three times the longest pause between its last
// processed events. The time is zero if none of the latest 100,000 events is the partner's.
//
// Deprecated: The result is wrong for a partner that sends batches. Judge refusals by their duration; see
// Options.Posted.
func (m *Manager) ExpectedBy(ctx context.Context, partner string) (time.Time, error) {
	at, err := postgres.Get[*time.Time](ctx, m.db, "read the latest inbound events", `
		SELECT max(at) + 3 * coalesce(max(pause), '0') FROM (
			SELECT at, at - lag(at) OVER (ORDER BY at) AS pause FROM (
				SELECT received_at::timestamptz AS at FROM (
					SELECT partner_name, received_at FROM `+m.table+` WHERE status = 'PROCESSED' ORDER BY seq DESC LIMIT 100000
				) latest WHERE partner_name = $1 LIMIT 20) own) pauses`, partner)
	if at == nil {
		return time.Time{}, err
	}
	return *at, err
}
