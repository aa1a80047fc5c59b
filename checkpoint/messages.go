package checkpoint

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
