package wiring

import (
	"fmt"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
	"github.com/cdc-relay/cdc-relay/dispatcher/broker/kinds"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/http1"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/sharding"
)

// Destinations creates the dispatcher's destinations from configured ones.
type Destinations struct {
	Config  *config.Config
	Version string // of the program, for the User-Agent
	Shard   sharding.Shard
	Relays  int           // shards that this process relays; they divide each destination's concurrency; 0 for one
	Shared  *http1.Shared // connections that all destinations share; nil for none
	Tracer  trace.Tracer  // nil without tracing

	hosts *hostClients // nil if each destination has its own client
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
	var err error
	created.Sender, err = b.Sender(d)
	return created, err
}

func (b *Destinations) withoutSender(d *config.Destination) dispatcher.Destination {
	retry := b.Config.RetryOf(d)
	inline := retry.Inline
	return dispatcher.Destination{
		// An event that waits for others in its batch counts as in flight.
		Name: d.Name, Match: d.Wants(), Concurrency: b.concurrency(d) * max(1, d.Batch.MaxEvents),
		Unordered: d.Ordering == "none", Blocking: d.OnDead == "block", RateLimit: d.RateLimit / float64(max(1, b.Shard.Of)),
		Breaker:  dispatcher.Breaker(b.Config.CircuitBreaker),
		Attempts: inline.Attempts, Schedule: retry.Schedule, ShortWait: inline.MaxWait,
		RoundTime: d.Batch.MaxWait + time.Duration(inline.Attempts)*(d.Timeout+inline.MaxWait),
	}
}

// concurrency is how many requests one shard may have in flight at a destination.
func (b *Destinations) concurrency(d *config.Destination) int {
	relays := max(1, b.Relays)
	return (d.Concurrency + relays - 1) / relays
}

// Sender returns the sender of a destination.
func (b *Destinations) Sender(d *config.Destination) (dispatcher.Sender, error) {
	if kind, isQueue := kinds.Of(d.Kind); isQueue {
		options, err := b.queueOptions(d, kind)
		if err != nil {
			return nil, err
		}
		return broker.NewSender(options), nil
	}
	options, err := b.httpOptions(d)
	if err != nil {
		return nil, err
	}
	return httpSender(d, options), nil
}

// source is where CloudEvents come from.
func (b *Destinations) source() string { return "/cdc-relay/" + b.Shard.Name(b.Config.Slot.Name) }

// inboxQueue is the destination that receives the id of each inbound event, and nothing else.
func (b *Destinations) inboxQueue() (dispatcher.Destination, error) {
	queue := b.Config.Inbox.Processing.Queue
	d := config.Destination{
		Name: outbox.InboxQueue, Kind: queue.Kind, URL: queue.URL, Ordering: "none", AllowPrivateNetworks: true,
	}
	d.ApplyDefaults()
	created, err := b.create(&d)
	created.Tenant = dispatcher.InboxTenant
	// Workers should wake as soon as the queue is back. Within a quarter of an hour they find the event without it.
	created.Breaker.Pause = min(created.Breaker.Pause, 5*time.Second)
	created.Schedule = []time.Duration{
		time.Second, 5 * time.Second, 15 * time.Second, time.Minute, 5 * time.Minute, 10 * time.Minute,
	}
	return created, err
}
