package wiring

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
	"github.com/cdc-relay/cdc-relay/dispatcher/broker/kinds"
	"github.com/cdc-relay/cdc-relay/dispatcher/message"
	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/dispatcher/webhook"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/lib/httpclient"
	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
)

// Destinations creates the dispatcher's destinations from configured ones.
type Destinations struct {
	Config  *config.Config
	Version string // the program's version, for the User-Agent
	Shard   sharding.Shard
	// Relays is the number of shards that this process relays; 0 means 1. They divide each destination's concurrency.
	Relays  int
	Idle    *httpclient.IdleLimit // of the connections to all endpoints; nil for none
	Tracer  trace.Tracer          // nil without tracing
	Queues  *broker.Roster        // of the process; nil if it relays no events
	Senders *Senders              // of the process; nil creates each sender anew

	hosts *hostTransports // nil if each destination has its own connections
}

// All returns the destinations of the file, and the queue that wakes the inbox's workers.
func (b *Destinations) All() ([]dispatcher.Destination, error) {
	destinations := make([]dispatcher.Destination, 0, len(b.Config.Destinations))
	for i := range b.Config.Destinations {
		d, err := b.create(&b.Config.Destinations[i])
		if err != nil {
			return nil, fmt.Errorf("destination %s: %w", d.Name, err)
		}
		destinations = append(destinations, d)
	}
	if b.Config.HasInboxQueue() {
		d, err := b.inboxQueue()
		if err != nil {
			return nil, fmt.Errorf("inbox.processing.queue: %w", err)
		}
		destinations = append(destinations, d)
	}
	return destinations, nil
}

func (b *Destinations) create(d *config.Destination) (dispatcher.Destination, error) {
	created := b.withoutSender(d)
	b.addToRoster(d, d.Name)
	var err error
	created.Sender, err = b.Sender(d)
	return created, err
}

// deduplicatedIn names the queue that drops a destination's duplicates without saying so; "" if there is none.
func deduplicatedIn(d *config.Destination) string {
	kind, _ := kinds.Of(d.Kind)
	if kind.DeduplicatedIn == nil {
		return ""
	}
	return kind.DeduplicatedIn(d.URL)
}

func (b *Destinations) addToRoster(d *config.Destination, recipient string) {
	queue := deduplicatedIn(d)
	if queue != "" && b.Queues != nil {
		b.Queues.Add(queue, recipient)
	}
}

func (b *Destinations) withoutSender(d *config.Destination) dispatcher.Destination {
	retry := b.Config.RetryOf(d)
	inline := retry.Inline
	// An error would only keep a circuit open until its next probe.
	text, _ := json.Marshal(d)
	return dispatcher.Destination{
		// An event that waits for others in its batch counts as in flight.
		Name: d.Name, Match: d.Wants(), Concurrency: b.concurrency(d) * max(1, d.Batch.MaxEvents),
		Unordered: d.Ordering == "none", Blocking: d.OnDead == "block", RateLimit: d.RateLimit / float64(max(1, b.Shard.Of)),
		Breaker: breaker(b.Config.CircuitBreaker), Timeout: d.Timeout,
		SuggestAuto: d.Concurrency == config.ModestConcurrency,
		Attempts:    inline.Attempts, Schedule: retry.Schedule, InlineWait: inline.MaxWait, Batches: batchLimits(d.Batch),
		RoundTime: d.Batch.MaxWait + time.Duration(inline.Attempts)*(d.Timeout+inline.MaxWait),
		MaxRest:   retry.MaxRetryAfter, Digest: sha256.Sum256(text), URLDigest: sha256.Sum256([]byte(d.URL)),
		Host: httpHost(d.URL), LateAfter: b.Config.LateAfterOf(d), ThrottlesEvents: d.Throttle == "event",
		// With fromjson, the transform decodes a payload that is encoded twice.
		TransformsFields: d.Transform != "" && !strings.Contains(d.Transform, "fromjson"),
	}
}

// firstPause is a circuit's first wait if circuit_breaker.pause is not set. Most outages are restarts of a few seconds.
const firstPause = 5 * time.Second

func breaker(set config.Breaker) dispatcher.Breaker {
	b := dispatcher.Breaker{MinEvents: 20, Window: 10 * time.Second, Pause: set.Pause}
	if !set.PauseIsSet {
		b.FirstPause = min(firstPause, set.Pause)
	}
	return b
}

// concurrency returns how many requests one shard may have in flight to a destination.
func (b *Destinations) concurrency(d *config.Destination) int {
	relays := max(1, b.Relays)
	return (d.Concurrency + relays - 1) / relays
}

// Sender returns the sender of a destination.
func (b *Destinations) Sender(d *config.Destination) (sender.Sender, error) {
	if b.Senders == nil {
		return b.newSender(d)
	}
	key, err := b.senderKey(d)
	if err != nil {
		return nil, fmt.Errorf("compare the settings with the earlier ones: %w", err)
	}
	return b.Senders.get(key, func() (sender.Sender, error) { return b.newSender(d) })
}

func (b *Destinations) newSender(d *config.Destination) (sender.Sender, error) {
	if kind, isQueue := kinds.Of(d.Kind); isQueue {
		options, err := b.QueueOptions(d, kind)
		if err != nil {
			return nil, err
		}
		return broker.NewSender(options), nil
	}
	options, err := b.httpOptions(d)
	if err != nil {
		return nil, err
	}
	return httpSender(d, options, b.concurrency(d)), nil
}

// source returns the CloudEvents source. Receivers detect duplicates by source and id, so it omits the shard, which
// differs in a replay and after a reshard.
func (b *Destinations) source() string { return "/cdc-relay/" + b.Config.Slot.Name }

// inboxQueue returns the destination that receives only the id of each inbound event.
func (b *Destinations) inboxQueue() (dispatcher.Destination, error) {
	queue := b.Config.Inbox.Processing.Queue
	d := config.Destination{
		Name: outbox.InboxQueue, Kind: queue.Kind, URL: queue.URL, Ordering: "none", AllowPrivateNetworks: true,
	}
	d.ApplyDefaults()
	created, err := b.create(&d)
	// The inbox queue has no concurrency key.
	created.Tenant, created.SuggestAuto = dispatcher.InboxTenant, false
	// Workers should wake as soon as the queue is back. Without it they find the event within 15 minutes.
	created.Breaker.Pause = min(created.Breaker.Pause, 5*time.Second)
	created.Schedule = []time.Duration{
		time.Second, 5 * time.Second, 15 * time.Second, time.Minute, 5 * time.Minute, 10 * time.Minute,
	}
	return created, err
}

// QueueOptions returns the options of a destination that is a queue.
func (b *Destinations) QueueOptions(d *config.Destination, kind kinds.Kind) (o broker.Options, err error) {
	retry := b.Config.RetryOf(d)
	o = broker.Options{
		ContentType: d.ContentType, Timeout: d.Timeout, MinWait: retry.Inline.MinWait, MaxWait: retry.Inline.MaxWait,
		MaxRetryAfter: retry.MaxRetryAfter, Now: time.Now, Destination: d.Name, Target: d.Target(b.source()),
	}
	queue, roster := deduplicatedIn(d), b.Queues
	if queue != "" && roster != nil {
		o.IsShared = func() bool { return roster.IsShared(queue) }
	}
	if len(d.Secrets) > 0 {
		if o.Signer, err = signature.NewSigner(signature.Standard(), d.Secrets); err != nil {
			return o, err
		}
	}
	if o.Encoder, err = message.NewEncoder(d.Content(b.source())); err != nil {
		return o, err
	}
	connections, err := b.transport(d)
	if err != nil {
		return o, err
	}
	direct := connections
	direct.NoProxy = !kind.HTTP
	url, transport := d.URL, webhook.NewTransport(direct)
	o.Open = func() (broker.Publisher, error) { return kind.Open(url, transport) }
	if kind.UsesAuth(url) {
		tokens := queueTokens(d, connections)
		o.Open = func() (broker.Publisher, error) { return kind.OpenWithToken(url, transport, tokens) }
	}
	return o, nil
}

func queueTokens(d *config.Destination, transport webhook.TransportOptions) broker.TokenSource {
	if token := d.Auth.Bearer; token != "" {
		return func(context.Context) (string, error) { return token, nil }
	}
	return oauthTokens(d, transport).AccessToken
}

// InboxConsumer returns a consumer of an inbox queue, or nil if url is empty.
func InboxConsumer(cfg *config.Config, url string) (broker.Consumer, error) {
	if url == "" {
		return nil, nil
	}
	// config.Load has checked the kind.
	kind, _ := kinds.Of(cfg.Inbox.Processing.Queue.Kind)
	return kind.Consume(url, webhook.NewTransport(webhook.TransportOptions{
		Connections: cfg.Inbox.Processing.Workers, ConnectTimeout: 5 * time.Second, AllowPrivateNetworks: true,
	}))
}

// httpHost returns the host and port of an HTTP URL; "" for the URL of a queue.
func httpHost(address string) string {
	parsed, err := url.Parse(address)
	if err != nil || !strings.HasPrefix(parsed.Scheme, "http") {
		return ""
	}
	return strings.ToLower(parsed.Host)
}
