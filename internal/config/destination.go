package config

import (
	"cmp"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/value"
)

// Destination is one place that events go to.
type Destination struct {
	// Name of the destination in the log, the metrics, the dead letters and the commands. A destination that you rename
	// in the config is a new one.
	Name string `yaml:"name"`
	// http for requests, or a queue: eventbridge, kafka, nats, pubsub, rabbitmq, redis, servicebus, sns or sqs.
	// docs/queues describes each.
	Kind string `yaml:"kind"`
	// The URL of the endpoint, or the address of the queue in the form of its kind. For http, kafka, nats, rabbitmq and
	// redis it may contain {id}, {event_type}, {aggregate_type}, {aggregate_id} and {tenant} of the event, as in
	// /orders/{aggregate_id}.
	URL string `yaml:"url"`
	// POST, PUT or PATCH.
	Method string `yaml:"method" jsonschema:"enum=POST,enum=PUT,enum=PATCH"`
	// Additional headers of every HTTP request. If a name ends with _file (static destinations only), the value is the
	// path of a file that contains the header's value.
	Headers map[string]string `yaml:"headers" secret:"true"`
	// Credentials that HTTP requests carry in addition to the signature.
	Auth Auth `yaml:"auth"`
	// The body without batch: payload is the payload alone, standard an object with type, timestamp and data,
	// cloudevents a CloudEvent in JSON, and cloudevents-binary (HTTP only) the payload with the other attributes of a
	// CloudEvent in headers.
	Body string `yaml:"body" jsonschema:"enum=payload,enum=standard,enum=cloudevents,enum=cloudevents-binary"`
	// A jq program that transforms the payload, as in {id: .order_id, total: .amount.value}; $event has id, type,
	// aggregate_type, aggregate_id, tenant and committed_at. If it fails, the event becomes a dead letter with the error
	// as its reason.
	Transform string `yaml:"transform" read:"program"`
	// Several events in one HTTP request, as a list.
	Batch Batch `yaml:"batch"`
	// Response statuses that count as delivered, as in 200 or 2xx. Empty for 2xx.
	Success []string `yaml:"success"`
	// Response statuses that are not retried: the event is dead at once. 4xx excludes 429. Empty for 410.
	Permanent []string `yaml:"permanent"`
	// When failed deliveries to this destination are retried. Missing keys have the value of retry at the top level;
	// for dynamic destinations, destinations_table.retry comes first.
	Retry Retry `yaml:"retry"`
	// Secrets that sign requests, in the form that signature needs. For standard: whsec_<base64> or any text, and
	// several while you rotate them. Most other schemes sign only with the first.
	Secrets []string `yaml:"secrets" secret:"true"`
	// File with further secrets, one a line. Lines that begin with "# " are comments.
	SecretsFile string `yaml:"secrets_file" secret:"true"`
	// How requests are signed: standard is Standard Webhooks.
	Signature string `yaml:"signature"`
	// Which events it receives; all by default.
	Match Match `yaml:"match"`
	// How long one attempt may take, from connecting to the end of the response.
	Timeout time.Duration `yaml:"timeout"`
	// The most simultaneous deliveries of one process, times batch.max_events with batches; 0 for the default of 64.
	// Raise it for a receiver that responds slowly but can process more.
	Concurrency int `yaml:"concurrency"`
	// How long an HTTP connection is used before it is replaced, so that the relay notices a changed DNS name or a
	// drained load balancer under constant load.
	ConnectionMaxAge time.Duration `yaml:"connection_max_age"`
	// aggregate keeps the commit order of each aggregate's events, none sends each event as soon as possible.
	Ordering string `yaml:"ordering" jsonschema:"enum=aggregate,enum=none"`
	// What happens to later events of an aggregate after one is dead: continue sends them, block parks them until you
	// retry or discard the dead one. block needs ordering: aggregate.
	OnDead string `yaml:"on_dead" jsonschema:"enum=continue,enum=block"`
	// The most deliveries a second, divided among the shards; 0 for no limit. Each event of a batch counts; inline
	// retries don't.
	RateLimit float64 `yaml:"rate_limit"`
	// The Content-Type of requests. Empty for the type of the body. An unchanged payload has the type in the event's
	// headers, or that of its column: application/json, application/octet-stream or text/plain.
	ContentType string `yaml:"content_type"`
	// Certificates, if those of the system don't suffice.
	TLS TLS `yaml:"tls"`
	// Whether the address may be private or loopback. Only for your own receivers: a URL that customers choose could
	// otherwise reach your network.
	AllowPrivateNetworks bool `yaml:"allow_private_networks"`

	// Limited is not a key. It is set for a dynamic destination, whose expression and transform a customer may have
	// written.
	Limited bool `yaml:"-"`
}

// Auth has the credentials for a destination. At most one kind may be set.
type Auth struct {
	// Token that each request carries.
	Bearer string `yaml:"bearer" secret:"true"`
	// File that contains it instead.
	BearerFile string `yaml:"bearer_file" secret:"true"`
	// A user and a password.
	Basic Basic `yaml:"basic"`
	// Access tokens by client credentials. A token is reused, and renewed before it expires or when the receiver
	// responds with 401.
	OAuth2 OAuth2 `yaml:"oauth2"`
}

// count returns how many kinds of credentials are set.
func (a Auth) count() (n int) {
	for _, set := range []bool{a.Bearer != "", a.Basic != (Basic{}), a.OAuth2.ClientID != "" || a.OAuth2.TokenURL != ""} {
		if set {
			n++
		}
	}
	return n
}

// Basic is a user with a password.
type Basic struct {
	// Name of the user.
	Username string `yaml:"username"`
	// The password.
	Password string `yaml:"password" secret:"true"`
	// File that contains it instead.
	PasswordFile string `yaml:"password_file" secret:"true"`
}

// OAuth2 configures client credentials.
type OAuth2 struct {
	// URL that issues tokens.
	TokenURL string `yaml:"token_url"`
	// Id of the client.
	ClientID string `yaml:"client_id"`
	// Its secret.
	ClientSecret string `yaml:"client_secret" secret:"true"`
	// File that contains it instead.
	ClientSecretFile string `yaml:"client_secret_file" secret:"true"`
	// Requested scopes.
	Scopes []string `yaml:"scopes"`
}

// Batch configures several events in one request.
type Batch struct {
	// The most events in one request; 0 sends each separately. With ordering: aggregate, events of one aggregate never
	// share one.
	MaxEvents int `yaml:"max_events"`
	// The longest that the first event waits for others.
	MaxWait time.Duration `yaml:"max_wait"`
	// The most bytes of the events in one request, as in 1MB. A larger event is sent separately.
	MaxBytes value.Bytes `yaml:"max_bytes"`
}

// TLS configures a destination's certificates; its fields name PEM files.
type TLS struct {
	// PEM file of the certificate authorities to trust instead of those of the system.
	CAFile string `yaml:"ca_file"`
	// PEM file of the relay's client certificate.
	CertFile string `yaml:"cert_file"`
	// PEM file of the client certificate's key.
	KeyFile string `yaml:"key_file"`
}

// Match says which events a destination wants.
type Match struct {
	// Event types: * stands for any text, ? for one character, {a,b} for one of several. Empty for all. An entry may
	// contain several patterns separated by commas; put a backslash before a comma in a type.
	EventTypes []string `yaml:"event_types"`
	// Aggregate types, with the same patterns.
	AggregateTypes []string `yaml:"aggregate_types"`
	// Names of outboxes whose events it receives. Empty for all.
	Outboxes []string `yaml:"outboxes"`
	// An expression in CEL over event (id, type, aggregate_type, aggregate_id, committed_at) and payload that must be
	// true, too. An event doesn't match if the result depends on the value of a missing field.
	Expression string `yaml:"expression" read:"program"`
}

// ApplyDefaults sets the defaults of keys that are missing.
func (d *Destination) ApplyDefaults() {
	d.Kind = cmp.Or(d.Kind, "http")
	d.Signature = cmp.Or(d.Signature, "standard")
	d.Method = cmp.Or(d.Method, "POST")
	d.Body = cmp.Or(d.Body, "payload")
	d.Ordering = cmp.Or(d.Ordering, "aggregate")
	d.OnDead = cmp.Or(d.OnDead, "continue")
	d.Timeout = cmp.Or(d.Timeout, 10*time.Second)
	d.ConnectionMaxAge = cmp.Or(d.ConnectionMaxAge, 5*time.Minute)
	d.Concurrency = cmp.Or(d.Concurrency, 64)
	d.Batch.MaxWait = cmp.Or(d.Batch.MaxWait, 50*time.Millisecond)
	d.Batch.MaxBytes = cmp.Or(d.Batch.MaxBytes, 1<<20)
}
