package inbox

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/inbox/internal/schedule"
	"github.com/cdc-relay/cdc-relay/internal/lib/grace"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/listing"
)

// Planning a claim costs more than running it, and Postgres reuses a plan only if its estimate is no worse than with
// the values. So parameters that affect an estimate are hidden in subqueries.

// Conditions on the event i. An event is open until it is processed or quarantined.
const (
	// isOpenIndexed lets Postgres use the index of open events.
	isOpenIndexed = `i.status IN ('PENDING', 'DEFERRED')`
	// isOpen is for rows that are found by id. If the statistics say that few events are open, Postgres would otherwise
	// read all of them instead of using the primary key.
	isOpen = `coalesce(i.status, '') IN ('PENDING', 'DEFERRED')`

	isDue       = `coalesce(i.next_attempt_at <= @now, true)`
	isUnclaimed = `coalesce(i.claimed_until <= @now, true)`
)

// earlierEvents returns the FROM, WHERE and ORDER BY clauses for the open events e of an entity that precede a seq and
// meet a condition, latest first.
//
// The entity is compared as a range, so that only the index of entities has the order. Reading backwards finds a
// predecessor without passing the index entries of processed events. coalesce keeps the planner from expecting so few
// matches that a sort looks cheap.
func (p *Processor) earlierEvents(entity entitySQL, seq, condition string) string {
	return fmt.Sprintf(` FROM %[1]s WHERE e.entity_key >= %[2]s AND (e.entity_key, e.seq) < (%[2]s, %[3]s)
		AND e.status IN ('PENDING', 'DEFERRED') AND coalesce(%[4]s, false) ORDER BY e.entity_key DESC, e.seq DESC`,
		p.table+" e"+listing.InIndexOrder, entity.key, seq, `(`+condition+`) AND `+p.owners().includes(entity))
}

// eventsUpTo returns a query for the ids of the open events e of an entity that meet a condition. The query reads no
// further than the nth event that meets the condition last.
func (p *Processor) eventsUpTo(entity entitySQL, condition string, n int, last string) string {
	last += ` AND coalesce(` + p.owners().includes(entity) + `, false)`
	end := fmt.Sprintf(`coalesce((SELECT e.seq + 1 FROM %[1]s WHERE e.entity_key >= %[2]s AND e.entity_key <= %[2]s
		AND e.status IN ('PENDING', 'DEFERRED') AND %[3]s ORDER BY e.entity_key, e.seq OFFSET %[4]d LIMIT 1),
		9223372036854775807)`, p.table+" e"+listing.InIndexOrder, entity.key, last, n-1)
	// The limit keeps the estimate below jit_above_cost. Deferred events beyond it are retried at their interval.
	return `SELECT e.id` + p.earlierEvents(entity, end, condition) + ` LIMIT 100000`
}

// isUnblocked is the condition that no earlier event of the entity is pending, due or not, or is being processed.
func (p *Processor) isUnblocked() string {
	entity := entitySQL{"i.entity_key", p.owners().of("i")}
	blocker := p.earlierEvents(entity, "i.seq", `e.status <> 'DEFERRED' OR e.claimed_until > @now`)
	// After a change to TenantSecrets, acme/17 also waits for the partner's earlier events with the key 17.
	bare := entitySQL{`substr(i.entity_key, strpos(i.entity_key, '/') + 1)`, `''`}
	earlier := p.earlierEvents(bare, "i.seq", `e.status <> 'DEFERRED' AND e.partner_name = i.partner_name`)
	return `(i.entity_key IS NULL OR coalesce((SELECT false` + blocker + ` LIMIT 1),
		CASE WHEN starts_with(i.entity_key, ` + storedTenant + ` || '/') THEN (SELECT false` + earlier + ` LIMIT 1) END,
		true))`
}

// isAtFront is the condition for the events of the entities of addEntities up to the first pending one of each. All
// later events are blocked.
func (p *Processor) isAtFront() string {
	return isOpen + ` AND i.id = ANY (ARRAY(SELECT front.id
		FROM unnest((SELECT @entities::text[]), (SELECT @owners::text[])) AS k (entity, owner),
		LATERAL (` + p.eventsUpTo(entitySQL{"k.entity", "k.owner"}, "true", 1, `e.status <> 'DEFERRED'`) + `) front))`
}

// lookAhead limits how many later events of its entity an attempt reads, not counting those that were deferred. A later
// event can be in progress or deferred only if it has overtaken all before it.
const lookAhead = 100

// neighbors returns a query for the ids of the other open events e of @entity, near the event @seq, that meet a
// condition. It needs the parameters of claim.args.
func (p *Processor) neighbors(condition string) string {
	const seq = `(SELECT @seq::bigint)`
	entity := entitySQL{`(SELECT @entity::text)`, `(SELECT @owner::text)`}
	return p.eventsUpTo(entity, `e.seq <> `+seq+` AND `+condition, lookAhead,
		`e.status <> 'DEFERRED' AND e.defer_count = 0 AND (e.entity_key, e.seq) > (`+entity.key+`, `+seq+`)`)
}

// Busy reports whether an event is due, or being processed by any process. Busy ignores the events of a partner or a
// tenant while this process waits for a handler that is throttled or down.
func (p *Processor) Busy(ctx context.Context) (bool, error) {
	partners, groups := p.health.paused()
	names := make([]string, len(groups))
	for i, g := range groups {
		names[i] = fmt.Sprintf("%s/%t/%s", g.Partner, g.IsReplay, g.Tenant)
	}
	args := pgx.NamedArgs{"now": p.o.Now(), "partners": append([]string{}, partners...), "groups": names}
	return postgres.Get[bool](ctx, p.o.Database, "look for due inbound events", `SELECT EXISTS (SELECT FROM `+p.table+
		` i WHERE `+isOpenIndexed+` AND `+isDue+` AND coalesce(i.partner_name, '') <> ALL ((SELECT @partners::text[])::text[])
		AND concat(i.partner_name, '/', (`+isReplay+`)::text, '/', `+storedTenant+`) <> ALL ((SELECT @groups::text[])::text[])
		AND `+p.isOurs(args)+` AND `+p.isUnblocked()+`)`, args)
}

// lockFirst returns a query that locks the first event that meets a condition and can be claimed, and adds its
// parameters to args. The condition must select only open events.
func (p *Processor) lockFirst(condition string, args pgx.NamedArgs) string {
	return `SELECT i.id FROM ` + p.table + ` i` + listing.InIndexOrder + `
		WHERE ` + condition + ` AND ` + isDue + ` AND ` + isUnclaimed + ` AND ` + p.isOurs(args) + `
			AND ` + p.isUnblocked() + ` ORDER BY i.seq LIMIT 1 FOR UPDATE OF i SKIP LOCKED`
}

// finishClaim runs a claim to its end, even if ctx ends meanwhile. Postgres may commit a canceled statement. Its events
// would then wait for their lease, and lose an attempt that no handler has seen.
func finishClaim(ctx context.Context, run func(context.Context) ([]claim, error)) ([]claim, error) {
	if ctx.Err() != nil {
		return run(ctx) // It fails at once, and ends its transaction.
	}
	ctx, cancel := grace.Outlive(ctx, releaseTimeout)
	defer cancel()
	return run(ctx)
}

// claimIDs claims the events whose ids a query returns. The claim counts the attempt, so that an event that crashes its
// worker isn't retried forever.
func (p *Processor) claimIDs(ctx context.Context, db Database, query string, args pgx.NamedArgs) ([]claim, error) {
	now := p.o.Now()
	args["now"], args["until"] = now, now.Add(p.o.Lease)
	claims, err := postgres.Select(ctx, db, "claim inbound events", scanClaim,
		`UPDATE `+p.table+` i SET attempts = i.attempts + 1, claimed_until = @until
		WHERE i.id = ANY (ARRAY(`+query+`)) RETURNING `+p.eventColumns(), args)
	now = p.o.Now().Round(0) // The time is compared with stored ones, which have no monotonic reading.
	for i := range claims {
		claims[i].claimedAt = now
	}
	return claims, err
}

// claim is an event that a claim has returned.
type claim struct {
	Event
	seq           int64
	owner         string // of the entity
	isReceived    bool   // A Receiver has stored the event.
	isCorrected   bool
	deferredSince *time.Time
	deferCount    int
	size          int64 // about the bytes of its body or payload
	claimedAt     time.Time
	lastKind      string // the kind of failure of the previous attempt, or ""

	place *schedule.Place // nil unless a scheduler has claimed the event

	// The attempt sets these fields.
	handler      PartnerHandler
	machine      *Machine // nil if none judges the event
	noTransition string   // the warning that the entity's machine has no transition for the event
}

// args returns the parameters that name the event and its entity.
func (c claim) args() pgx.NamedArgs {
	return pgx.NamedArgs{"id": c.ID, "entity": c.EntityKey, "owner": c.owner, "seq": c.seq}
}

// receivedAt also reads times that other programs have written, such as infinity.
func receivedAt() string { return `coalesce(` + catalog.Finite("i.received_at") + `, localtimestamp)` }

// eventColumns leaves out the content, because one unreadable payload would fail the claim of all events.
func (p *Processor) eventColumns() string {
	return `i.id::text, coalesce(i.partner_name, ''), coalesce(i.partner_event_id, ''),
		coalesce(i.event_type, ''), coalesce(i.entity_key, ''), coalesce(i.signature_verified, false),
		` + receivedAt() + `, i.attempts, i.seq, ` + catalog.Finite("i.deferred_since") + `, i.defer_count,
		CASE WHEN ` + wasApplied + ` THEN i.replay_count ELSE 0 END, coalesce(i.history -> -1 ->> 'kind', ''),
		` + storedTenant + `, ` + contentSize + `, ` + p.owners().of("i") + `, ` + isReceived + `, ` + isCorrected
}

func scanClaim(row pgx.CollectableRow) (c claim, err error) {
	err = row.Scan(
		&c.ID, &c.Partner, &c.EventID, &c.Type, &c.EntityKey, &c.Verified, &c.ReceivedAt, &c.Attempt, &c.seq,
		&c.deferredSince, &c.deferCount, &c.Replay, &c.lastKind, &c.Tenant, &c.size, &c.owner, &c.isReceived,
		&c.isCorrected,
	)
	return c, err
}
