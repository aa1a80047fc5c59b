package records

import (
	"context"
	"encoding/json"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Messages is the Recorder that stores delivered messages. They have no outbox row from which they could be sent again.
type Messages struct {
	outboxes []string
	sql      postgres.Expander
}

// NewMessages returns the Recorder for some outboxes without a table.
func NewMessages(schema string, outboxes []string) *Messages {
	return &Messages{outboxes: outboxes, sql: postgres.NewExpander(schema)}
}

// Record stores each delivered event. It skips events that are erased, were sent by a replay, or are not JSON.
func (m *Messages) Record(ctx context.Context, tx pgx.Tx, batch []outbox.Outcome) error {
	var outboxes, ids, aggregateTypes, eventTypes, tenants, headers, payloads []string
	var aggregateIDs []pgtype.Text
	var times []time.Time
	for _, o := range batch {
		e := o.Event
		if o.Result != outbox.Delivered || o.Erased || o.Kind == outbox.KindReplay || !slices.Contains(m.outboxes, e.Outbox) {
			continue
		}
		if !utf8.Valid(e.Payload) || !json.Valid(e.Payload) {
			continue // A retried dead letter can be invalid, and would fail the whole batch.
		}
		outboxes, ids = append(outboxes, e.Outbox), append(ids, e.ID)
		payloads, headers = append(payloads, string(e.Payload)), append(headers, string(e.Headers))
		aggregateTypes, eventTypes = append(aggregateTypes, e.AggregateType), append(eventTypes, e.EventType)
		tenants, times = append(tenants, e.Tenant), append(times, e.CommitTime)
		aggregateIDs = append(aggregateIDs, pgtype.Text{String: e.AggregateID, Valid: e.HasAggregate})
	}
	if len(ids) == 0 {
		return nil
	}
	return postgres.Exec(ctx, tx, "store messages",
		m.sql(`INSERT INTO {schema}.messages (outbox, id, aggregate_type, aggregate_id, event_type, tenant, headers,
		payload, created_at)
		SELECT outbox, id, nullif(aggregate_type, ''), aggregate_id, nullif(event_type, ''), nullif(tenant, ''),
		nullif(headers, '')::json, payload::json, created_at
		FROM unnest(@outboxes::text[], @ids::text[], @aggregate_types::text[], @aggregate_ids::text[], @event_types::text[],
			@tenants::text[], @headers::text[], @payloads::text[], @times::timestamptz[])
			AS m (outbox, id, aggregate_type, aggregate_id, event_type, tenant, headers, payload, created_at)
		ON CONFLICT DO NOTHING`), pgx.NamedArgs{
			"outboxes": outboxes, "ids": ids, "aggregate_types": aggregateTypes, "aggregate_ids": aggregateIDs,
			"event_types": eventTypes, "tenants": tenants, "headers": headers, "payloads": payloads, "times": times,
		})
}

// deleteMessages deletes old messages. A message that was parked or dead stays as long as its row in dead_letters,
// whose retention begins at the delivery. Looking each message up in the delivery log would be too slow.
const deleteMessages = `DELETE FROM {schema}.messages WHERE ctid = ANY (ARRAY(SELECT m.ctid FROM {schema}.messages m
	WHERE m.created_at < now() - make_interval(secs => $1) AND NOT EXISTS (SELECT FROM {schema}.dead_letters l
		WHERE l.outbox_id = m.id AND coalesce(l.outbox, '') = m.outbox AND l.state = 'DELIVERED')
		AND NOT {replayed} LIMIT $2))`

func (c *Trimmer) trimMessages(ctx context.Context, kept float64) error {
	statement := c.sql(deleteMessages,
		"{replayed}", IsReplayedEventSQL("m.created_at", "now() - make_interval(secs => $1)"))
	return c.messages.InBatches(Batch, func() (int64, error) {
		tag, err := c.o.Database.Exec(ctx, statement, kept, Batch)
		return tag.RowsAffected(), postgres.Failed("delete expired messages", err)
	})
}

// EraseMessages removes the payloads and headers of the stored messages d that meet a condition.
func (w Writer) EraseMessages(ctx context.Context, condition string, args pgx.NamedArgs) error {
	const erased = `'` + outbox.ErasedPayload + `'`
	return w.exec(ctx, "erase stored messages", `UPDATE {schema}.messages d
		SET payload = `+erased+`, headers = NULL WHERE `+condition+` AND d.payload::text <> `+erased, args)
}
