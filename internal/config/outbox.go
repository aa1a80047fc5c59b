package config

import (
	"time"

	"github.com/cdc-relay/cdc-relay/internal/config/document"
)

// Outbox describes the outbox table.
type Outbox struct {
	// The outbox table, as schema.table. It may be empty if you use outboxes. If the file has outboxes but no outbox
	// section, the default and the variable of this key are ignored.
	Table string `yaml:"table"`
	// The column names of your table. For a column that it lacks, write "" in the file, not in a variable. id and
	// payload are required; mark_processed also requires processed_at.
	Columns Columns `yaml:"columns"`
	// Whether the relay sets columns.processed_at once every matching destination has received the event; recover
	// can leave it unset. If false, you can't use retention, and a lost slot can lose events: see
	// docs/outboxes.md.
	MarkProcessed bool `yaml:"mark_processed"`
	// The value that marks a row if columns.processed_at is a status column, as in SENT. Empty for a time or a boolean.
	ProcessedValue string `yaml:"processed_value"`
	// How long processed rows are kept; 0 keeps them forever. columns.processed_at must contain a time. To replay
	// deleted rows, you need a checkpoint with held WAL.
	Retention time.Duration `yaml:"retention"`
	// Whether retention also deletes the rows that were marked before the relay's first start, as by an earlier sender.
	DeleteHistory bool `yaml:"delete_history"`
	// The age at which an unsettled row counts as old. slot.backlog: ask looks for old rows before the first
	// start, and doctor reports them afterwards. With 0, slot.backlog uses 1h, and doctor, the metric
	// and the alert don't report unsettled rows.
	ForgottenAge time.Duration `yaml:"forgotten_age"`
	// Whether the relay sends the rows of a proven gap in the stream, or only reports them. report also applies
	// to all entries of outboxes. The backlog of a new slot or a new outbox is sent either way.
	Reconcile string `yaml:"reconcile" jsonschema:"enum=send,enum=report"`
	// Whether PUBLIC, or a role of a Data API such as anon, is meant to write events. Otherwise such a privilege
	// refuses the first start, and alerts afterwards: the relay would sign and send anybody's events.
	TrustLogins bool `yaml:"trust_logins"`
	// The text before each event's id, as in "orders-" or "{schema}-"; {schema} and {table} insert the table's name.
	// Receivers drop an id that they know, so it is required if one destination can get two tables whose ids are
	// counters. "" states that you want no prefix. A change applies to later events; see docs/outboxes.md.
	IDPrefix string `yaml:"id_prefix"`

	IDPrefixIsSet bool `yaml:"-"` // also to ""
}

// NamedOutbox is one of several outboxes.
type NamedOutbox struct {
	// Its name, in the header Cdc-Relay-Outbox and in match.outboxes of destinations.
	Name string `yaml:"name"`
	// Its table, as schema.table; empty for logical messages. A pattern such as tenant_*.outbox_events selects the
	// matching tables that have the columns, including future ones. docs/outboxes.md lists the required privileges.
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
	// As outbox.delete_history.
	DeleteHistory bool `yaml:"delete_history"`
	// As outbox.forgotten_age.
	ForgottenAge time.Duration `yaml:"forgotten_age"`
	// As outbox.reconcile, for this outbox.
	Reconcile string `yaml:"reconcile" jsonschema:"enum=send,enum=report"`
	// As outbox.trust_logins. By default, Postgres lets every login write logical messages.
	TrustLogins bool `yaml:"trust_logins"`
	// The tenant for a table without columns.tenant, or for messages that name none. A * stands for the text that the
	// first * of table matches.
	Tenant string `yaml:"tenant"`
	// As outbox.id_prefix. The prefix of a pattern needs {schema} or {table}, whichever has a *.
	IDPrefix string `yaml:"id_prefix"`

	IDPrefixIsSet bool `yaml:"-"` // also to ""
}

// OutboxKey returns the key of an entry of outboxes, and the beginning of its variables. An index of -1 stands for the
// section outbox.
func OutboxKey(index int) (key, variable string) {
	key = "outbox"
	if index >= 0 {
		key = indexed("outboxes", index)
	}
	return key, document.Variable(key)
}

// StatesColumn reports whether the file sets a key below columns for the outbox with a key, even to "".
func (c *Config) StatesColumn(key, column string) bool {
	return c.origin.Document != nil && c.origin.InFile(key+".columns."+column)
}

// Columns names the outbox's columns. An empty name means that the table has no such column.
type Columns struct {
	// The event's id, which follows id_prefix in its idempotency key. An HTTP batch has a key of its own.
	ID string `yaml:"id"`
	// The type of the entity that the event is about, as in order.
	AggregateType string `yaml:"aggregate_type"`
	// The id of that entity. Events with the same table, aggregate type and aggregate id form one aggregate, the unit
	// of ordering. Events without an aggregate id are unordered.
	AggregateID string `yaml:"aggregate_id"`
	// The event's type, as in order.created. Destinations can filter by it.
	EventType string `yaml:"event_type"`
	// The event's data; by default the request's body.
	Payload string `yaml:"payload"`
	// Additional headers of the request, as a JSON object. Reserved names such as Idempotency-Key are ignored. HTTP
	// batches don't carry these headers.
	Headers string `yaml:"headers"`
	// The event's tenant. Destinations of other tenants don't receive the event; destinations without a tenant can.
	Tenant string `yaml:"tenant"`
	// The time before which the event is not sent: a timestamptz, or a timestamp in a database that uses UTC. NULL or a
	// past time sends it at once. If the table has a column deliver_at that delays nothing, write "". See
	// docs/delayed-events.md.
	DeliverAt string `yaml:"deliver_at"`
	// The version of the payload, a name from payload_versions. If it is NULL or empty, the header Payload-Version
	// applies, or else the first version. If the table has a column payload_version that means something else, write "".
	PayloadVersion string `yaml:"payload_version"`
	// When the row was inserted. The relay uses it for the row's age, the order of a backlog, and recover.
	CreatedAt string `yaml:"created_at"`
	// Marks a delivered row: a time, a boolean, or a status column with processed_value.
	ProcessedAt string `yaml:"processed_at"`
}

// Slot names the slot and the publication.
type Slot struct {
	// Name of the replication slot, unique in the Postgres cluster. A second installation in the same database also
	// needs its own publication and database.schema.
	Name string `yaml:"name"`
	// The publication that selects the tables that the slot streams.
	Publication string `yaml:"publication"`
	// How the relay reacts if the slot is lost, or has skipped unsent rows. fail stops the relay; a process that serves
	// one database exits with code 2. recover sends the unsettled rows from the table, with a new slot if needed.
	// Unread logical messages are lost, and rows can be lost without mark_processed: see docs/outboxes.md.
	OnLost string `yaml:"on_lost" jsonschema:"enum=recover,enum=fail"`
	// How the first start treats unprocessed rows that are older than the slot. send sends all, and skip none. A
	// duration such as 24h sends the younger ones; each row then needs a created_at. ask sends all, but refuses to
	// start if some are older than their outbox's forgotten_age, or if 1,000 or more in a table have no created_at.
	// Without mark_processed, none are sent. For tables that you add later, see docs/outboxes.md.
	Backlog string `yaml:"backlog"`
	// Whether a new slot is a failover slot, which Postgres standbys can synchronize. Ignored before PostgreSQL 17.
	Failover bool `yaml:"failover"`
	// Whether Postgres sends a large transaction while it is still running, so that a batch job delays no events. The
	// relay sends events only after their commit either way. Ignored if an outbox has a message_prefix.
	Streaming bool `yaml:"streaming"`
	// The number of slots, from 1 to 64. Several slots (NAME_0, NAME_1 and so on) divide the aggregates, so that
	// several processes can deliver in parallel. To change the number later, run cdc-relay reshard.
	Shards int `yaml:"shards" jsonschema:"minimum=1,maximum=64"`
}
