package erasure

import (
	"cmp"

	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
)

// copies is one of the relay's own tables, whose rows d name events. All fields but table are SQL expressions.
type copies struct {
	table, id, aggregateType string
	keys                     map[kind]string
	content                  string // condition under which the row can have content
	seen                     string // condition under which the rule's snapshot sees the row's event
}

// letterXID gives the 32-bit transaction of a dead letter's event an epoch. The event may be a little newer than the
// snapshot, hence the margin of 2^24.
const letterXID = `(@xmax::bigint + 16777216 - ((@xmax::bigint + 16777216 - d.event_xid) & 4294967295))`

var (
	letters = copies{
		table: "dead_letters", id: "d.outbox_id", aggregateType: "d.aggregate_type",
		keys:    map[kind]string{byEvent: "d.outbox_id", byAggregate: "d.aggregate_id", byTenant: "d.tenant"},
		content: "d.destination <> 'inbox-queue'",
		seen:    "coalesce(" + letterXID + " < @xmax AND " + letterXID + " <> ALL (@xip::bigint[]), d.committed_at <= @at)",
	}
	messages = copies{
		table: "messages", id: "d.id", aggregateType: "d.aggregate_type",
		keys:    map[kind]string{byEvent: "d.id", byAggregate: "d.aggregate_id", byTenant: "d.tenant"},
		content: "true", seen: "d.created_at <= @at",
	}
	deliveries = copies{
		table: "deliveries", id: "d.outbox_id", aggregateType: "NULL::text",
		keys: map[kind]string{byEvent: "d.outbox_id"}, content: "true",
	}
	responses = copies{
		table: "deliveries", id: "d.outbox_id", aggregateType: "d.aggregate_type",
		keys:    map[kind]string{byEvent: "d.outbox_id", byAggregate: "d.aggregate_id", byTenant: "d.tenant"},
		content: "d.response IS NOT NULL", seen: outboxtable.CommittedAt("d") + " <= @at",
	}
)

// matches is the condition of the rows that a rule selects, whenever their events were committed.
func (of copies) matches(r rule) string {
	return of.keys[r.Kind] + ` = ANY (@keys::text[]) AND @type::text IN ('', ` + of.aggregateType + `)
		AND (@outboxes::text[] IS NULL OR coalesce(d.outbox, '') = ANY (@outboxes)) AND ` + of.content + `
		AND (@tenants::text[] IS NULL OR ` + of.tenant() + ` = ANY (@tenants)
			OR ` + of.tenant() + ` IS NULL AND '' = ANY (@tenants))`
}

// tenant is NULL for an event without a tenant, and if the row doesn't have the tenant.
func (of copies) tenant() string {
	return "nullif(" + cmp.Or(of.keys[byTenant], "NULL::text") + ", '')"
}

// isListed is the condition of the rows whose outboxes and ids are in the plan.
func (of copies) isListed() string {
	return `(coalesce(d.outbox, ''), ` + of.id + `)
		IN (SELECT * FROM unnest(@listed_outboxes::text[], @listed_ids::text[]))`
}

func (of copies) query(r rule) string {
	return `SELECT coalesce(d.outbox, ''), ` + of.id + `, coalesce(` + of.aggregateType + `, ''), ` + of.keys[r.Kind] + `,
		coalesce(` + of.tenant() + `, '') FROM {schema}.` + of.table + ` d WHERE ` + of.matches(r)
}

// isErased returns two conditions, and a row is erased if it meets either. They are separate because no index could
// serve both together.
//
// The first finds rows by the key, because an event that was only in the WAL may have got its row since the plan was
// made. The second finds the listed rows, which may lack the key, because a stored row may have no tenant. It
// repeats the key outside IS NOT FALSE for the index; otherwise a short list makes Postgres read the whole log.
func (of copies) isErased(r rule) []string {
	key := of.keys[r.Kind]
	return []string{
		of.matches(r) + ` AND ` + of.seen,
		of.isListed() + ` AND (` + key + ` = ANY (@keys::text[]) OR ` + key + ` IS NULL)
			AND (` + of.matches(r) + `) IS NOT FALSE`,
	}
}
