package wiring

import (
	"context"
	"errors"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
	"github.com/cdc-relay/cdc-relay/dispatcher/broker/kinds"
	"github.com/cdc-relay/cdc-relay/dispatcher/message"
	"github.com/cdc-relay/cdc-relay/dispatcher/webhook"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/signature"
)

func (b *Destinations) queueOptions(d *config.Destination, kind kinds.Kind) (o broker.Options, err error) {
	retry := b.Config.RetryOf(d)
	o = broker.Options{
		ContentType: d.ContentType, Timeout: d.Timeout, MinWait: retry.Inline.MinWait, MaxWait: retry.Inline.MaxWait,
		MaxRetryAfter: retry.MaxRetryAfter, Now: time.Now,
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
	url, transport := d.URL, webhook.NewTransport(connections)
	o.Open = func() (broker.Publisher, error) { return kind.Open(url, transport) }
	return o, nil
}

// InspectQueue connects to a destination's queue without publishing, and describes the queue.
func (b *Destinations) InspectQueue(
	ctx context.Context, d *config.Destination, kind kinds.Kind,
) (report broker.Report, err error) {
	options, err := b.queueOptions(d, kind)
	if err != nil {
		return report, err
	}
	ctx, cancel := context.WithTimeout(ctx, options.Timeout)
	defer cancel()
	publisher, err := options.Open()
	if err != nil {
		return report, err
	}
	defer func() { err = errors.Join(err, publisher.Close()) }()
	return publisher.Inspect(ctx)
}

// InboxConsumer returns a consumer of a queue of the inbox; nil for an empty URL.
func InboxConsumer(cfg *config.Config, url string) (broker.Consumer, error) {
	if url == "" {
		return nil, nil
	}
	kind, _ := kinds.Of(cfg.Inbox.Processing.Queue.Kind) // the configuration was checked
	return kind.Consume(url, webhook.NewTransport(webhook.TransportOptions{
		Connections: cfg.Inbox.Processing.Workers, ConnectTimeout: 5 * time.Second, AllowPrivateNetworks: true,
	}))
}

// InspectInboxQueue describes a queue of the inbox without receiving from it.
func InspectInboxQueue(ctx context.Context, cfg *config.Config, url string) (report broker.Report, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	consumer, err := InboxConsumer(cfg, url)
	if err != nil {
		return report, err
	}
	defer func() { err = errors.Join(err, consumer.Close()) }()
	return consumer.Inspect(ctx)
}
