package config

import (
	"cmp"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/convert"
	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
)

// Destination is an HTTP endpoint or a queue that receives events.
type Destination struct {
	// Name of the destination in logs, metrics, dead letters and commands. If you rename it in the config, the relay
	// treats it as a new destination.
	Name string `yaml:"name"`
	// http for requests, or a queue: eventbridge, kafka, nats, pubsub, rabbitmq, redis, servicebus, sns or sqs.
	// docs/queues describes each.
	Kind string `yaml:"kind"`
	// The endpoint's URL or the queue's address. The placeholders {id}, {event_type}, {aggregate_type}, {aggregate_id}
	// and {tenant} insert values of the event, as in /orders/{aggregate_id}. They work in a Kafka topic, a NATS
	// subject, a Redis stream, a RabbitMQ routing_key, and the path or query of an http destination without batch.
	URL string `yaml:"url"`
	// The HTTP method: POST, PUT or PATCH.
	Method string `yaml:"method" jsonschema:"enum=POST,enum=PUT,enum=PATCH"`
	// Additional HTTP headers; User-Agent replaces the relay's. A static destination can read a value from a file: append
	// _file to the header's name and give the path.
	Headers map[string]string `yaml:"headers" secret:"true"`
	// Credentials that HTTP requests carry in addition to the signature. Kafka with sasl=oauthbearer uses bearer or
	// oauth2.
	Auth Auth `yaml:"auth"`
	// The format of the body. payload sends the payload alone. standard wraps it in an object with type, timestamp and
	// data. cloudevents wraps it in a JSON CloudEvent. cloudevents-binary (HTTP only) puts the CloudEvent attributes in
	// headers. raw sends the string that transform returns as it is, such as a form. For batches, see batch.
	Body string `yaml:"body" jsonschema:"enum=payload,enum=standard,enum=cloudevents,enum=cloudevents-binary,enum=raw"`
	// A jq program that transforms the payload, as in {id: .order_id, total: .amount.value}. $event has id, type,
	// aggregate_type, aggregate_id, tenant and committed_at. If the program fails, the delivery becomes a dead letter.
	Transform string `yaml:"transform" read:"program"`
	// The version in which it gets payloads: a name from payload_versions, or latest for each payload as it was written.
	// Empty for the first version. match.expression and transform see the converted payload.
	PayloadVersion string `yaml:"payload_version"`
	// Sends several events in one HTTP request, as a JSON array. Each item has id, type, timestamp and data, plus
	// aggregate_type and aggregate_id if the event has an aggregate id. With body: cloudevents, items are CloudEvents.
	Batch Batch `yaml:"batch"`
	// Response statuses that count as delivered, as in 200 or 2xx. Empty for 2xx.
	Success []string `yaml:"success"`
	// Response statuses that make a delivery a dead letter without retries. Empty for 410. 4xx excludes 429. A rejected
	// batch may first be split and sent again, to find the event at fault.
	Permanent []string `yaml:"permanent"`
	// Overrides the top-level retry for this destination. Keys that you omit or set to 0 are inherited; an explicit
	// schedule: [] turns scheduled retries off. For dynamic destinations, see also destinations_table.retry.
	Retry Retry `yaml:"retry"`
	// Secrets that sign requests. An http destination needs one, here or in secrets_file. The standard scheme takes
	// whsec_<base64> or plain text, and signs with each secret, so you can rotate them. Most other schemes use only the
	// first.
	Secrets []string `yaml:"secrets" secret:"true"`
	// File with further secrets, one per line. Lines that begin with "# " are comments.
	SecretsFile string `yaml:"secrets_file" secret:"true"`
	// The signature format: standard for Standard Webhooks, a provider's such as github, or a name from signatures.
	// With a list, as in [acme, standard], each request carries all of them. Queues support only standard.
	Signature string `yaml:"signature" read:"names" jsonschema:"oneof_type=string;array"`
	// Which outbox events it receives; all by default.
	Match Match `yaml:"match"`
	// How long one attempt may take, including the response. Opening a TCP connection may take at most 5s of it. With
	// oauth2, fetching a token and repeating a request after a 401 take extra time. 0 means 10s.
	Timeout time.Duration `yaml:"timeout"`
	// The maximum number of simultaneous deliveries to this destination from one process; auto means 1024. Below this
	// ceiling the relay finds how many the receiver can take. 0 means auto, but 64 for a queue, with batches and in a
	// row. With batches, it is multiplied by batch.max_events. The shards of a process divide it, rounding up.
	Concurrency int `yaml:"concurrency" read:"concurrency"`
	// How long an http destination reuses a connection. Replacing connections lets a busy relay notice a DNS change
	// or a drained load balancer. 0 means 5m.
	ConnectionMaxAge time.Duration `yaml:"connection_max_age"`
	// aggregate sends each aggregate's events in commit order; docs/concepts.md lists the exceptions. none sends events
	// in any order.
	Ordering string `yaml:"ordering" jsonschema:"enum=aggregate,enum=none"`
	// How the relay treats an aggregate's later events after a dead letter. continue sends them. block parks them until
	// you replay or discard the dead letter; it has no effect with ordering: none. Changing either key doesn't release
	// events that are already blocked.
	OnDead string `yaml:"on_dead" jsonschema:"enum=continue,enum=block"`
	// The maximum deliveries per second on average, divided among the shards; 0 for no limit. Each event of a batch
	// counts; inline retries don't.
	RateLimit float64 `yaml:"rate_limit"`
	// What a 429, or a 503 with a Retry-After, holds back: the whole destination, or only the event. Set event if the
	// receiver has quotas for single users or tenants, and no limit for all.
	Throttle string `yaml:"throttle" jsonschema:"enum=destination,enum=event"`
	// Overrides alerts.late_after for this destination, as in 15m; 0 means never.
	LateAfter string `yaml:"late_after" jsonschema:"oneof_type=string;integer"`
	// Overrides the Content-Type. If empty, the type fits the body, but body: payload without batch or transform keeps
	// a Content-Type from the event's headers.
	ContentType string `yaml:"content_type"`
	// Your own certificate authorities, and a client certificate. They don't turn TLS on, and Pub/Sub ignores them.
	TLS TLS `yaml:"tls"`
	// Whether the address may be private or loopback. Only for your own receivers: a URL that customers choose could
	// otherwise reach your network.
	AllowPrivateNetworks bool `yaml:"allow_private_networks"`

	// Limited is not a key. It is set for a dynamic destination, whose expression and transform a customer may have
	// written.
	Limited bool `yaml:"-"`
	// CustomSchemes is not a key. It has the formats under signatures.
	CustomSchemes []signature.Scheme `yaml:"-"`
	// Versions is not a key. It has payload_versions.
	Versions *convert.Versions `yaml:"-"`
	// Certificate is not a key. It is set for a row that inherits its client certificate.
	Certificate *Certificate `yaml:"-"`
	// InheritsFormats is not a key. It is set for a row without a signature, if the config has settings for formats.
	InheritsFormats bool `yaml:"-"`
	// Notices is not a key. It is set for an endpoint whose customer wants the relay's notices.
	Notices bool `yaml:"-"`
	// Hidden is not a key. It has the event types that a customer's endpoint doesn't get, whatever its patterns.
	Hidden []string `yaml:"-"`
	// SetsRateLimit is not a key. It is set for a row with a rate_limit of its own, which may be 0.
	SetsRateLimit bool `yaml:"-"`
	// Refusal is not a key. It is set if a row's settings have a value that can be meant in two ways.
	Refusal error `yaml:"-"`
}

// Auth has the credentials for a destination. At most one kind may be set.
type Auth struct {
	// Bearer token for the Authorization header.
	Bearer string `yaml:"bearer" secret:"true"`
	// File to read bearer from.
	BearerFile string `yaml:"bearer_file" secret:"true"`
	// HTTP basic authentication.
	Basic Basic `yaml:"basic"`
	// OAuth 2.0 client credentials. The relay caches the access token, and fetches a new one when it is about to expire
	// or the receiver responds with 401.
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
	// File to read password from.
	PasswordFile string `yaml:"password_file" secret:"true"`
}

// OAuth2 configures client credentials.
type OAuth2 struct {
	// URL that issues tokens.
	TokenURL string `yaml:"token_url"`
	// Id of the client.
	ClientID string `yaml:"client_id"`
	// Secret of the client.
	ClientSecret string `yaml:"client_secret" secret:"true"`
	// File to read client_secret from.
	ClientSecretFile string `yaml:"client_secret_file" secret:"true"`
	// Requested scopes.
	Scopes []string `yaml:"scopes"`
	// Further fields of the token request, such as audience or resource.
	Params map[string]string `yaml:"params" secret:"true"`
}

// Batch configures several events in one request.
type Batch struct {
	// The maximum number of events in one request; 0 turns batching off. With ordering: aggregate, a batch has at most
	// one event of each aggregate.
	MaxEvents int `yaml:"max_events"`
	// How long a batch waits for more events; 0 means 50ms.
	MaxWait time.Duration `yaml:"max_wait"`
	// The maximum total size of the events in a batch, as in 1MB. A larger event gets a batch of its own.
	MaxBytes parse.Bytes `yaml:"max_bytes"`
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

// Match selects the events that a destination receives.
type Match struct {
	// Event types: * stands for any text, ? for one character, {a,b} for one of several. Empty for all. An entry may
	// contain several patterns separated by commas; put a backslash before a comma in a type.
	EventTypes []string `yaml:"event_types"`
	// Aggregate types, with the same patterns.
	AggregateTypes []string `yaml:"aggregate_types"`
	// Names of outboxes whose events it receives. Empty for all.
	Outboxes []string `yaml:"outboxes"`
	// A CEL expression that must also be true. It can use payload and event (id, type, aggregate_type, aggregate_id,
	// committed_at). If the result depends on the value of a missing field, the event doesn't match.
	Expression string `yaml:"expression" read:"program"`
}

// ModestConcurrency is the default concurrency if auto isn't: the receiver of a row is somebody else's, and one request
// of a batch or a queue carries many events.
const ModestConcurrency = 64

func (d *Destination) defaultConcurrency() int {
	if d.Limited || d.Kind != "http" || d.Batch.MaxEvents > 0 {
		return ModestConcurrency
	}
	return parse.AutoConcurrency
}

// ApplyDefaults sets the defaults of keys that are missing.
func (d *Destination) ApplyDefaults() {
	d.Kind = cmp.Or(d.Kind, "http")
	d.Signature = cmp.Or(d.Signature, "standard")
	d.Method = cmp.Or(d.Method, "POST")
	d.Body = cmp.Or(d.Body, "payload")
	d.Ordering = cmp.Or(d.Ordering, "aggregate")
	d.OnDead = cmp.Or(d.OnDead, "continue")
	d.Throttle = cmp.Or(d.Throttle, "destination")
	d.Timeout = cmp.Or(d.Timeout, 10*time.Second)
	d.ConnectionMaxAge = cmp.Or(d.ConnectionMaxAge, 5*time.Minute)
	d.Concurrency = cmp.Or(d.Concurrency, d.defaultConcurrency())
	d.Batch.MaxWait = cmp.Or(d.Batch.MaxWait, 50*time.Millisecond)
	d.Batch.MaxBytes = cmp.Or(d.Batch.MaxBytes, 1<<20)
}
