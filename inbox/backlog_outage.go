package inbox

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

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
	if err != nil || len(found) == 0 {
		return nil, err
	}
	partners := make([]string, len(found))
	for i, w := range found {
		partners[i] = w.Partner
	}
	applied, err := m.readApplied(ctx, partners)
	if err != nil {
		return nil, err
	}
	for _, w := range found {
		o := Outage{Partner: w.Partner, Events: w.Count, Tenant: w.Tenant, TimesOut: w.TimesOut}
		isOver := judgeOutage(&o, applied[w.Partner], historyTime(w.Since), time.Now())
		if !isOver || o.OthersWork {
			outages = append(outages, o)
		}
	}
	return outages, nil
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

// readApplied returns the latest applied event of each type, by partner.
func (m *Manager) readApplied(ctx context.Context, partners []string) (map[string][]handlerCall, error) {
	calls, err := postgres.Select(ctx, m.db, "read the latest applied inbound events", scanCall,
		fmt.Sprintf(selectApplied, m.table), partners)
	applied := make(map[string][]handlerCall)
	for _, c := range calls {
		applied[c.group.Partner] = append(applied[c.group.Partner], c)
	}
	return applied, err
}

// judgeOutage compares an outage with the latest successes, and sets OthersWork.
func judgeOutage(o *Outage, applied []handlerCall, since, now time.Time) (isOver bool) {
	hasWorked := func(isOwn bool) bool {
		return slices.ContainsFunc(applied, func(c handlerCall) bool {
			return !c.start.at.Before(since) && (c.group.Tenant == o.Tenant) == isOwn
		})
	}
	o.OthersWork = o.Tenant != "" && hasWorked(false) && !hasWorked(true)
	return worksDespite(since, applied, now)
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
