package config

import (
	"time"
)

// Outbox says what the outbox table looks like.
type Outbox struct {
	// The table whose inserts are sent, as schema.table. It may be empty only if you use outboxes. A file with outboxes
	// and without outbox has no such table.
	Table string `yaml:"table"`
	// The names of its columns, for an existing table. An empty name says that the column doesn't exist; id and payload
	// are required, and processed_at with mark_processed.
	Columns Columns `yaml:"columns"`
	// Whether a row is marked in columns.processed_at once every matching destination has received it. Without it the
	// relay never updates the table, there is no retention, and only the delivery log says what a lost slot had
	// delivered.
	MarkProcessed bool `yaml:"mark_processed"`
	// The value that marks a row if columns.processed_at is a status column, as in SENT. Empty for a time or a boolean.
	ProcessedValue string `yaml:"processed_value"`
	// How long rows are kept after they were processed; 0 for ever. It needs a time in columns.processed_at. Only a
	// held checkpoint can replay deleted rows.
	Retention time.Duration `yaml:"retention"`
	// With mark_processed, the age from which an unsettled row counts as old: the first start asks about it
	// (slot.backlog), and doctor and a metric report it if the slot has passed it.
	ForgottenAge time.Duration `yaml:"forgotten_age"`
}

// NamedOutbox is one of several outboxes.
type NamedOutbox struct {
	// Its name, in the header Cdc-Relay-Outbox and in match.outboxes of destinations.
	Name string `yaml:"name"`
	// Its table, as schema.table. With * for any text, as in tenant_*.outbox_events, every matching table that has the
	// columns, including those created later. Empty for an outbox without a table.
	Table string `yaml:"table"`
	// For an outbox without a table: the prefix of its logical messages, which cdc_relay.emit or pg_logical_emit_message
	// writes.
	MessagePrefix string `yaml:"message_prefix"`
	// The names of the table's columns, as in outbox.columns.
	Columns Columns `yaml:"columns"`
	// As outbox.mark_processed.
	MarkProcessed bool `yaml:"mark_processed"`
	// As outbox.processed_value.
	ProcessedValue string `yaml:"processed_value"`
	// As outbox.retention.
	Retention time.Duration `yaml:"retention"`
	// As outbox.forgotten_age.
	ForgottenAge time.Duration `yaml:"forgotten_age"`
	// The tenant of its events, if columns.tenant names no column or a message has no tenant. A * stands for the text
	// that the first * of table matches.
	Tenant string `yaml:"tenant"`
}

// Columns names the outbox's columns; an empty name says that there is none.
type Columns struct {
	// The event's id, which becomes its idempotency key.
	ID string `yaml:"id"`
	// The kind of thing that the event is about.
	AggregateType string `yaml:"aggregate_type"`
	// The thing that the event is about. By default, events of one aggregate keep their order.
	AggregateID string `yaml:"aggregate_id"`
	// What happened. Destinations choose events by it.
	EventType string `yaml:"event_type"`
	// The event's data; by default the request's body.
	Payload string `yaml:"payload"`
	// Additional headers of the request, as a JSON object. HTTP batches don't carry them.
	Headers string `yaml:"headers"`
	// The tenant. The event goes to the destinations of that tenant, and to those without a tenant.
	Tenant string `yaml:"tenant"`
	// When the row was inserted: for ages, the order of a backlog, and replay --missing.
	CreatedAt string `yaml:"created_at"`
	// Marks a delivered row: a time, a boolean, or a status column with processed_value.
	ProcessedAt string `yaml:"processed_at"`
}

// Slot names the slot and the publication.
type Slot struct {
	// The replication slot. A second relay on the same database needs another name, publication and schema.
	Name string `yaml:"name"`
	// The publication that selects what the slot streams.
	Publication string `yaml:"publication"`
	// What happens when the slot is lost: recover recreates it and sends the unsettled rows from the table (without
	// mark_processed, see docs/outboxes.md), fail stops the relay. A process for one database then exits with code 2.
	OnLost string `yaml:"on_lost" jsonschema:"enum=recover,enum=fail"`
	// What happens to unprocessed rows that the outbox contains before the first start: ask refuses to start if there
	// are old ones (outbox.forgotten_age; without outbox.columns.created_at, a thousand rows), send sends all, skip
	// sends none, and a time such as 24h sends those that are younger. Without mark_processed none is sent.
	Backlog string `yaml:"backlog"`
	// Whether the slot is created so that standbys can keep a copy of it, from PostgreSQL 17 on.
	Failover bool `yaml:"failover"`
	// How many slots divide the aggregates of the outbox, so that several processes can deliver at once: NAME_0, NAME_1
	// and so on. cdc-relay reshard changes it later.
	Shards int `yaml:"shards" jsonschema:"minimum=1,maximum=64"`
}
