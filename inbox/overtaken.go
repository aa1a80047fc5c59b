package inbox

import (
	"context"
	"fmt"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// isOvertaken is the condition that a later event of the entity of i was applied, or is in progress. Its parameters are
// the table, a condition that selects the events i in question, and the owners of the entities of i and n.
//
// A deferred event is never overtaken, nor one that was quarantined while it was deferred: its machine or its handler
// has asked for a later event to go first, and judges it again.
//
// No index has the processed events of an entity. So the condition reads the events since the first selected one once,
// and joins by jsonb objects: with statistics from before the incident, Postgres would read them for each event.
const isOvertaken = `coalesce(i.status <> 'DEFERRED'
	AND (i.status = 'QUARANTINED' AND i.history -> -2 ->> 'what' = 'DEFERRED') IS NOT TRUE
	AND i.seq < (SELECT max(last.value::bigint) FROM jsonb_each_text((
	WITH selected AS (SELECT min(i.seq) AS first, jsonb_object_agg(i.entity_key, true) AS entities FROM %[1]s i
		WHERE %[2]s AND i.entity_key IS NOT NULL),
	applied AS (SELECT n.entity_key, %[4]s AS owner, max(n.seq) AS seq FROM %[1]s n
		WHERE n.status IN ('PROCESSED', 'PENDING', 'DEFERRED', 'QUARANTINED') AND n.seq > (SELECT first FROM selected)
			AND coalesce(n.outcome = 'APPLIED', n.status = 'PROCESSED' OR n.claimed_until > now())
			AND (SELECT entities FROM selected) ? n.entity_key
		GROUP BY 1, 2)
	SELECT jsonb_object_agg(entity_key, by_owner)
	FROM (SELECT entity_key, jsonb_object_agg(owner, seq) AS by_owner FROM applied GROUP BY 1) entities
	) -> i.entity_key) last WHERE %[3]s = '' OR last.key IN ('', %[3]s)), false)`

// WithPartners returns a manager that knows which partners share their entities. Without it, only the rows say so that
// were stored while their partner did.
func (m *Manager) WithPartners(partners []Partner) *Manager {
	with := *m
	with.partners, with.owners = partners, ownersOf(partners)
	return &with
}

func (m *Manager) isOvertaken(selected string) string {
	return fmt.Sprintf(isOvertaken, m.table, selected, m.owners.of("i"), m.owners.of("n"))
}

// where returns the condition of a filter and its parameters, which are numbered from $1.
func (m *Manager) where(f Filter) (string, []any) {
	where, args := f.where()
	if f.SkipOvertaken {
		where += ` AND NOT ` + m.isOvertaken(where)
	}
	return where, args
}

// whereOf is where for an action. A retry leaves out the overtaken events that it would otherwise change, which
// Overtaken counts. The others stay in the selection, so that a preview accounts for each event.
func (m *Manager) whereOf(a Action, f Filter) (string, []any) {
	where, args := m.where(f)
	if a == ReplayAction && !f.IncludeOvertaken && !f.SkipOvertaken {
		where += ` AND ((` + a.applies(f) + `) AND ` + m.isOvertaken(where) + `) IS NOT TRUE`
	}
	return where, args
}

// Overtaken counts the matching events that Replay runs only with Filter.IncludeOvertaken, because their retry can undo
// a later event.
func (m *Manager) Overtaken(ctx context.Context, f Filter) (int, error) {
	n, _, err := m.ListOvertaken(ctx, f, 0)
	return n, err
}

// ListOvertaken is Overtaken, and also returns the ids of the oldest events, up to a limit.
func (m *Manager) ListOvertaken(ctx context.Context, f Filter, limit int) (n int, ids []string, err error) {
	where, args := f.where()
	where += ` AND (` + ReplayAction.applies(f) + `)`
	err = m.db.QueryRow(ctx, fmt.Sprintf(`SELECT count(*), (array_agg(i.id ORDER BY i.seq))[:%d]::text[] FROM %s i
		WHERE %s AND %s`, limit, m.table, where, m.isOvertaken(where)), args...).Scan(&n, &ids)
	return n, ids, postgres.Failed("count overtaken inbound events", err)
}

// holdsUpAttemptedEvent reports whether an event that was quarantined has failed its retry ahead of an attempted event
// of its entity. That event has gone on without it, and must not wait for a whole new schedule. In doubt the event
// keeps its schedule.
func (p *Processor) holdsUpAttemptedEvent(ctx context.Context, c claim) bool {
	if c.Attempt > 1 || c.EntityKey == "" {
		return false
	}
	attempted := p.neighbors(`e.seq > @seq AND e.status = 'PENDING' AND e.attempts > 0`)
	holdsUp, err := postgres.Get[bool](ctx, p.o.Database, "look for attempted events behind a retried one",
		`SELECT CASE WHEN history @> '[{"what": "QUARANTINED"}]' THEN cardinality(ARRAY(`+attempted+`)) > 0 ELSE false END
		FROM `+p.table+` WHERE id = @id`, c.args())
	return err == nil && holdsUp
}
