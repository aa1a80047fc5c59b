package config

import (
	"embed"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/config/document"
	"github.com/cdc-relay/cdc-relay/internal/value"
)

// Config is the configuration in the structure of the YAML file. An environment variable overrides each key: CDC_RELAY_
// and the path of the key in capitals, as in CDC_RELAY_DATABASE_URL or CDC_RELAY_DESTINATIONS_0_URL.
//
// The comments of the fields are the descriptions of the keys in `help config`, the JSON Schema and
// docs/reference/configuration.md: what the key does, its unit, and when to change it.
type Config struct {
	// Where the outbox is.
	Database Database `yaml:"database"`
	// The table that contains the events, and what happens to its rows.
	Outbox Outbox `yaml:"outbox"`
	// Several outboxes, instead of outbox or in addition to it: tables, patterns that match many tables, and logical
	// messages, which exist only in the WAL. docs/outboxes.md compares them.
	Outboxes []NamedOutbox `yaml:"outboxes"`
	// The replication slot that is streamed, and the publication that fills it.
	Slot Slot `yaml:"slot"`
	// Where events go. Without any, destinations_table or an inbox queue, the inbox runs alone.
	Destinations []Destination `yaml:"destinations"`
	// Dynamic destinations, which are rows of a table.
	DestinationsTable DestinationsTable `yaml:"destinations_table"`
	// Limits that all destinations share.
	Dispatcher Dispatcher `yaml:"dispatcher"`
	// When failed deliveries are retried.
	Retry Retry `yaml:"retry"`
	// The limit of events in flight for each shard, which also limits the memory.
	Window Window `yaml:"window"`
	// How the results of deliveries are batched into transactions.
	Settle Settle `yaml:"settle"`
	// The log of deliveries. A restart doesn't repeat the logged ones, and replay reads it.
	DeliveryLog DeliveryLog `yaml:"delivery_log"`
	// Events that wait in the dead-letter table for their next attempt, for example after the inline attempts failed.
	Parking Parking `yaml:"parking"`
	// When a destination counts as down. Then its events wait without an attempt; by default they are parked.
	CircuitBreaker Breaker `yaml:"circuit_breaker"`
	// Saved LSNs from which events can be replayed.
	Checkpoints Checkpoints `yaml:"checkpoints"`
	// Who receives alerts, for example about dead letters or a destination that is down.
	Alerts Alerts `yaml:"alerts"`
	// Inbound webhooks. cdc-relay run starts the inbox only with inbox.listen.
	Inbox Inbox `yaml:"inbox"`
	// The admin listener: probes, metrics, the API and the admin page.
	Admin Admin `yaml:"admin"`
	// The portal on which your customers manage their endpoints. It only runs with portal.listen.
	Portal Portal `yaml:"portal"`
	// OpenTelemetry traces.
	Tracing Tracing `yaml:"tracing"`
	// The log of the process, on standard error.
	Log Log `yaml:"log"`
	// How long work in flight may take to finish after SIGTERM. The next start sends again what has not finished by
	// then. Set it longer than the slowest receiver needs, and shorter than the supervisor waits.
	ShutdownTimeout time.Duration `yaml:"shutdown_timeout"`

	// Warnings are about settings that Load accepts though they are probably a mistake.
	Warnings []Warning `yaml:"-"`

	origin origin
}

// Warning is about a setting that is valid but probably a mistake.
type Warning = document.Warning

// Database says where the outbox is.
type Database struct {
	// Connection string of the database with the outbox, as in postgres://user@host/database or host=… dbname=…;
	// required.
	URL string `yaml:"url"`
	// Connection string without a pooler, if url leads through one such as PgBouncer, because replication needs a direct
	// connection. Empty for url itself.
	ReplicationURL string `yaml:"replication_url"`
	// File that contains the password of the user in url. It is read for each new connection, so it can rotate.
	PasswordFile string `yaml:"password_file"`
	// Schema of the relay's own tables. Two installations in one database need different ones.
	Schema string `yaml:"schema"`
	// The most pooled connections of one process, in addition to those for replication; 0 for the best number, up to
	// pool_max_conns of url. Lower it if the server has few to spare.
	MaxConnections int `yaml:"max_connections"`
	// The system identifier of the Postgres cluster that this config is meant for, as doctor shows it. The relay
	// refuses any other cluster, so a dump restored there can't reach real receivers. Empty for any cluster.
	SystemIdentifier string `yaml:"system_identifier"`
}

// DestinationsTable configures destinations that an application adds, changes and removes.
type DestinationsTable struct {
	// Whether rows of the table destinations in the relay's schema are destinations, too. A row takes effect in commit
	// order: it receives the events that are committed after it.
	Enabled bool `yaml:"enabled"`
	// Key that encrypts their secrets in the table with AES-256-GCM: 32 bytes in base64, as openssl rand -base64 32
	// prints them. Empty stores secrets as the application writes them.
	EncryptionKey string `yaml:"encryption_key" secret:"true"`
	// File that contains it instead.
	EncryptionKeyFile string `yaml:"encryption_key_file" secret:"true"`
	// Previous keys, which can still decrypt. After cdc-relay destination seal has encrypted everything with the new
	// key, remove them.
	OldEncryptionKeys []string `yaml:"old_encryption_keys" secret:"true"`
	// How long a destination may fail without any success before it is disabled. It then receives no more events, and
	// its parked events are dead. 0 for never.
	DisableAfter time.Duration `yaml:"disable_after"`
	// How long a destination may fail without any success before the relay sends the event endpoint.failing; at most
	// half of disable_after, unless that is 0. 0 for never.
	WarnAfter time.Duration `yaml:"warn_after"`
	// When failed deliveries to dynamic destinations are retried.
	Retry RowRetry `yaml:"retry"`
}

// Dispatcher bounds what one process does at a time for all its destinations.
type Dispatcher struct {
	// The most simultaneous deliveries to all destinations, for each shard. If more are waiting, the tenants take
	// turns. The destinations of one tenant use at most half.
	Concurrency int `yaml:"concurrency"`
	// The most idle direct HTTP/1.1 connections to endpoints. Beyond that, the least recently used one is closed.
	Connections int `yaml:"connections"`
	// Networks that destinations may not reach, even with allow_private_networks, as in 10.20.0.0/16. A proxy needs its
	// own rules, too.
	DeniedNetworks []string `yaml:"denied_networks"`
}

// Retry says when a failed delivery is tried again.
type Retry struct {
	// The attempts made at once, before the schedule begins.
	Inline Inline `yaml:"inline"`
	// Waits before further attempts. One attempt follows each wait; if the last fails, the event is dead. A 429, or a
	// 503 with Retry-After, uses up no attempt.
	Schedule []time.Duration `yaml:"schedule"`
	// A longer Retry-After of a receiver is shortened to this.
	MaxRetryAfter time.Duration `yaml:"max_retry_after"`
}

// Inline configures the attempts made at once.
type Inline struct {
	// How many, including the first.
	Attempts int `yaml:"attempts"`
	// The wait after the first attempt. It doubles after each further one. Jitter shortens each wait by up to half.
	MinWait time.Duration `yaml:"min_wait"`
	// The longest wait.
	MaxWait time.Duration `yaml:"max_wait"`
}

// Parking configures events that wait for a later attempt in the dead letters' table.
type Parking struct {
	// Whether failed and slow deliveries are parked. Without it, an event stays in flight for its whole retry schedule,
	// and holds WAL.
	Enabled bool `yaml:"enabled"`
	// The number of parked events, divided among the shards, at which the relay stops reading the WAL, so that a long
	// outage of a receiver can't fill the table.
	MaxRows int `yaml:"max_rows"`
}

// Breaker says when a destination counts as down.
type Breaker struct {
	// Share of failed deliveries, from 0 to 1, from which on a destination counts as down; 0 disables the circuit
	// breaker. Permanent errors, 429, and 503 with Retry-After don't count as failures.
	FailureShare float64 `yaml:"failure_share" read:"ratio"`
	// The fewest deliveries in the window for which the share counts.
	MinRounds int `yaml:"min_rounds"`
	// The period in which deliveries are counted.
	Window time.Duration `yaml:"window"`
	// The wait before one event tests whether the destination is up again.
	Pause time.Duration `yaml:"pause"`
}

// Alerts says who receives alerts.
type Alerts struct {
	// Where alerts go, from each process at most one a minute of the same kind and subject. An entry may be just the
	// URL.
	URLs []Alert `yaml:"urls"`
}

// Alert is a receiver of alerts. In the file it may be just the URL.
type Alert struct {
	// Where alerts are posted to.
	URL string `yaml:"url" read:"shorthand"`
	// The format of an alert. Empty for generic.
	Type string `yaml:"type" jsonschema:"enum=,enum=generic,enum=slack,enum=pagerduty,enum=alertmanager"`
	// PagerDuty's routing key.
	RoutingKey string `yaml:"routing_key" secret:"true"`
	// Secrets that sign the alerts.
	Secrets []string `yaml:"secrets" secret:"true"`
	// Whether the address may be private or loopback.
	AllowPrivateNetworks bool `yaml:"allow_private_networks"`
}

// Window bounds what is in flight.
type Window struct {
	// The most events that are read and not settled. A higher limit helps with many slow receivers, but uses more
	// memory, and a crash repeats more.
	Events int `yaml:"events"`
	// The size of those events at which reading pauses, as in 32MB. A single larger event still passes.
	Bytes value.Bytes `yaml:"bytes"`
}

// Settle says how outcomes are batched.
type Settle struct {
	// The most results in one transaction.
	BatchSize int `yaml:"batch_size"`
	// How long a result may wait for others to share its transaction. A longer wait reduces the load on Postgres and
	// delays the confirmation.
	MaxDelay time.Duration `yaml:"max_delay"`
}

// DeliveryLog configures the record of what was delivered.
type DeliveryLog struct {
	// Whether deliveries are logged. Without it a restart repeats the deliveries after the slot's position, and only
	// checkpoints with held WAL can be replayed.
	Enabled bool `yaml:"enabled"`
	// How long entries are kept. To replay older deliveries, you need a checkpoint with held WAL.
	Retention time.Duration `yaml:"retention"`
	// Whether the payloads of logical messages are stored for the same time, so that replay can send them again. Each
	// takes about as much space as an outbox row.
	Payloads bool `yaml:"payloads"`
}

// Checkpoints configures saved LSNs.
type Checkpoints struct {
	// Interval between automatic checkpoints.
	Every time.Duration `yaml:"every"`
	// How long those are kept.
	Retention time.Duration `yaml:"retention"`
	// Limits for checkpoints that hold WAL.
	Hold Hold `yaml:"hold"`
}

// Hold limits what checkpoints with held WAL may cost.
type Hold struct {
	// Bytes of WAL that each may hold before the WAL is released, as in 10GB.
	MaxBytes value.Bytes `yaml:"max_bytes"`
	// How long each may be held.
	MaxAge time.Duration `yaml:"max_age"`
}

// Admin configures the relay's own HTTP: probes, metrics, the API and the admin page.
type Admin struct {
	// Address to listen at, as in 127.0.0.1:9090; empty for none. One that is not loopback needs a token.
	Listen string `yaml:"listen"`
	// Token of operators, who may do everything. "" for none. Answers to wrong tokens are delayed more and more, but a
	// short token can still be guessed.
	Token string `yaml:"token" secret:"true"`
	// File that contains it instead.
	TokenFile string `yaml:"token_file" secret:"true"`
	// Token for read access.
	ReadToken string `yaml:"read_token" secret:"true"`
	// File that contains it instead.
	ReadTokenFile string `yaml:"read_token_file" secret:"true"`
	// JSON paths that the page and the API hide in payloads, as in $.customer.email.
	Redact []string `yaml:"redact"`
}

// Tracing configures OpenTelemetry traces.
type Tracing struct {
	// Where traces are exported to by OTLP over HTTP, as in http://127.0.0.1:4318; empty for no traces.
	Endpoint string `yaml:"endpoint"`
	// Headers of the export requests, such as an API key of the collector.
	Headers map[string]string `yaml:"headers" secret:"true"`
	// Share of events that start a trace, from 0 to 1. An event whose row names a span follows the decision of that
	// span.
	SampleRatio float64 `yaml:"sample_ratio" read:"ratio"`
	// The service's name in the traces.
	ServiceName string `yaml:"service_name"`
}

// Log configures the relay's own log.
type Log struct {
	// The lowest level that is logged: trace, debug, info, warn or error.
	Level string `yaml:"level"`
	// json for machines, console for people.
	Format string `yaml:"format" jsonschema:"enum=json,enum=console"`
}

// TypeSources are the files with the types of the configuration. The comments of their fields describe the keys.
//
//go:embed config.go outbox.go destination.go inbox.go portal.go
var TypeSources embed.FS
