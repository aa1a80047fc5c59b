package config

import (
	"time"

	"github.com/cdc-relay/cdc-relay/internal/value"
)

// Inbox is about inbound webhooks. Nothing of it runs without listen.
type Inbox struct {
	// Address that receives webhooks, as in :8081; empty for no listener. The path is /webhooks/{partner}.
	Listen string `yaml:"listen"`
	// The public URL of the inbox, for signatures that include the URL.
	PublicURL string `yaml:"public_url"`
	// The table that webhooks are stored in, as schema.table.
	Table string `yaml:"table"`
	// The senders of webhooks.
	Partners []Partner `yaml:"partners"`
	// State machines of entities, which decide whether an event may be applied.
	Machines []Machine `yaml:"machines"`
	// What happens with stored events. Without a handler and machines they stay PENDING, and your own code can process
	// them.
	Processing Processing `yaml:"processing"`
}

// Partner is a sender of webhooks.
type Partner struct {
	// Name of the partner, in the path, the log and the table.
	Name string `yaml:"name"`
	// How its requests are verified: the name of a provider, or generic with a scheme.
	Preset string `yaml:"preset"`
	// Accepted secrets; several while you rotate them.
	Secrets []string `yaml:"secrets" secret:"true"`
	// File with further secrets, one a line. Lines that begin with "# " are comments.
	SecretsFile string `yaml:"secrets_file" secret:"true"`
	// The signature scheme, for the preset generic.
	Scheme Scheme `yaml:"scheme"`
	// none accepts requests from anybody without verification; empty verifies.
	Verify string `yaml:"verify" jsonschema:"enum=,enum=none"`
	// How old the signed time may be; 0 for the preset's own.
	MaxAge time.Duration `yaml:"max_age"`
	// How far in the future the signed time may be; 0 for the preset's own, or a minute.
	MaxFuture time.Duration `yaml:"max_future"`
	// The most bytes of a body; 0 for the preset's own, or 1 MiB.
	MaxBody value.Bytes `yaml:"max_body"`
	// The most POST requests a second to one process; 0 for no limit.
	RateLimit float64 `yaml:"rate_limit"`
	// Where to find the event's id, if not as in the preset: header:Name or json:path, joined by + if the id has several
	// parts. The first entry that exists counts.
	EventID []string `yaml:"event_id"`
	// Where to find its type, in the same form.
	EventType []string `yaml:"event_type"`
	// Where to find the entity that it is about, in the same form. Events of one entity are processed in order of
	// arrival; deferred and quarantined ones don't block later ones.
	EntityKey []string `yaml:"entity_key"`
	// JSON path of an array whose items are separate events.
	Split string `yaml:"split"`
	// What happens to a request without an event id: reject it, or use the hash of the body. Empty for the behaviour of
	// the preset.
	MissingID string `yaml:"missing_id" jsonschema:"enum=,enum=reject,enum=hash"`
	// Token that Meta sends to verify a subscription.
	VerifyToken string `yaml:"verify_token" secret:"true"`
	// Amazon SNS topics that are accepted.
	Topics []string `yaml:"topics"`
	// A request by which the partner checks the endpoint, if the preset doesn't know it.
	Handshake Handshake `yaml:"handshake"`
	// Client id for Plaid's API, which has the verification keys. Its secret goes into secrets.
	ClientID string `yaml:"client_id"`
	// URL of Plaid's /webhook_verification_key/get; empty for that of production.
	KeyURL string `yaml:"key_url"`
}

// Handshake describes a request with a value that the response must repeat.
type Handshake struct {
	// Where to find the value: json:path, header:Name or query:name. A request that has it is answered, not stored.
	Challenge string `yaml:"challenge"`
	// A further condition that marks the request, as in json:type=url_verification.
	When string `yaml:"when"`
	// Where the response has the value: json:name or header:Name; empty for the whole body.
	Response string `yaml:"response"`
	// Whether to answer a POST without verifying it. A GET is never verified.
	Unsigned bool `yaml:"unsigned"`
}

// Scheme describes the signatures of a partner without a preset.
type Scheme struct {
	// Header with the signature. {n} stands for 1, 2 and so on if each signature has its own header.
	Header string `yaml:"header"`
	// Format of that header: plain for one or several signatures, pairs for key=value, list for version,signature,
	// token for the secret itself.
	Form string `yaml:"form"`
	// Prefix of a plain signature, as in sha256=.
	Prefix string `yaml:"prefix"`
	// Separator between pairs, or between several plain signatures.
	Separator string `yaml:"separator"`
	// Key of the pair with the time.
	TimestampKey string `yaml:"timestamp_key"`
	// Key of the pairs with a signature.
	SignatureKey string `yaml:"signature_key"`
	// Version of the signatures to use in a list.
	Version string `yaml:"version"`
	// hmac-sha256, hmac-sha1 or ed25519.
	Algorithm string `yaml:"algorithm"`
	// Encoding of the signature: hex or base64.
	Encoding string `yaml:"encoding"`
	// How the secret becomes a key: text, hex or base64.
	SecretEncoding string `yaml:"secret_encoding"`
	// What is signed, over {id} {timestamp} {method} {url} {body} {header:X} {json:path}.
	Template string `yaml:"template"`
	// Header with the time, if no pair contains it.
	TimestampHeader string `yaml:"timestamp_header"`
	// Unit of the time: s, ms or rfc3339.
	TimestampUnit string `yaml:"timestamp_unit"`
	// Header that {id} stands for.
	IDHeader string `yaml:"id_header"`
	// How old the time may be; 0 for any age.
	MaxAge time.Duration `yaml:"max_age"`
}

// Machine is a state machine of entities.
type Machine struct {
	// Name of the machine.
	Name string `yaml:"name"`
	// The partners whose events it applies to; empty for all. The first machine that matches a partner is used.
	Partners []string `yaml:"partners"`
	// All states.
	States []string `yaml:"states"`
	// The state of an entity before its first event.
	Initial string `yaml:"initial"`
	// States without a transition to another one.
	Final []string `yaml:"final"`
	// The allowed changes of state.
	Transitions []Transition `yaml:"transitions"`
}

// Transition is one move of a machine.
type Transition struct {
	// Type of the event that causes it.
	Event string `yaml:"event"`
	// The states in which it is allowed.
	From []string `yaml:"from"`
	// The state that it leads to.
	To string `yaml:"to"`
}

// Processing is about what happens with stored events.
type Processing struct {
	// How many events one process handles simultaneously from each source: the table, the queue and its dead letters.
	Workers int `yaml:"workers"`
	// The queue that wakes workers. Without it the process that receives events also processes them.
	Queue Queue `yaml:"queue"`
	// What applies an event.
	Handler Handler `yaml:"handler"`
	// Waits before each further attempt. If the last attempt fails, the event is quarantined.
	Schedule []time.Duration `yaml:"schedule"`
	// How long an event waits that arrived before its predecessor.
	Defer Defer `yaml:"defer"`
	// How long processed events are kept, and duplicates recognised; 0 for ever, otherwise at least 1080h (45 days).
	Retention time.Duration `yaml:"retention"`
}

// Queue is where the ids of stored events go, for "cdc-relay inbox work" and others.
type Queue struct {
	// sqs, servicebus, pubsub, redis or nats; empty for no queue.
	Kind string `yaml:"kind" jsonschema:"enum=,enum=nats,enum=pubsub,enum=redis,enum=servicebus,enum=sqs"`
	// Address of the queue, as in the url of a destination of that kind.
	URL string `yaml:"url"`
	// The dead-letter queue of that queue. An event that it names is quarantined if it has failed and was never
	// deferred; other events are processed as usual. Empty for none.
	DeadLetterURL string `yaml:"dead_letter_url"`
}

// Handler applies events: either a function or a URL.
type Handler struct {
	// Function of the database, as schema.function, that is called with the row, in the transaction that marks it as
	// processed.
	Function string `yaml:"function"`
	// URL of your own service, which receives the event in a POST request.
	URL string `yaml:"url"`
	// Secrets that sign those requests.
	Secrets []string `yaml:"secrets" secret:"true"`
	// File with further secrets, one a line. Lines that begin with "# " are comments.
	SecretsFile string `yaml:"secrets_file" secret:"true"`
	// How long an attempt may take. Unless this key is set, a function has 5 minutes.
	Timeout time.Duration `yaml:"timeout"`
	// Whether the address may be private or loopback.
	AllowPrivateNetworks bool `yaml:"allow_private_networks"`
}

// Defer bounds how long an event that came too early waits.
type Defer struct {
	// How long it may wait in total before it is quarantined.
	MaxAge time.Duration `yaml:"max_age"`
	// Interval between two attempts. An applied event of the same entity ends the wait early.
	Every time.Duration `yaml:"every"`
	// How often an event may be deferred; after that, its attempts count as failed. 0 for no limit.
	Most int `yaml:"most"`
}
