package wiring

import (
	"context"
	"slices"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker/kinds"
	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/dispatcher/webhook"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/lib/httpclient"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/operator/preview"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
)

// testSender sends test events and previews requests.
type testSender struct {
	finder
	destinations Destinations // without Config, which a reload changes
	pool         *postgres.Pool
}

// send sends a test event to a destination, as the relay would.
func (t testSender) send(ctx context.Context, name string, s operator.SampleEvent) (x operator.Exchange, err error) {
	d, row, err := t.find(ctx, name)
	if err != nil {
		return x, err
	}
	return t.sendSample(ctx, &d, row, s)
}

// SendToRow is send for a row that the caller has read. A lookup by name could find another tenant's row by now.
func (t testSender) SendToRow(
	ctx context.Context, row destination.Row, s operator.SampleEvent,
) (operator.Exchange, error) {
	d, err := t.parse(row)
	if err != nil {
		return operator.Exchange{}, err
	}
	return t.sendSample(ctx, &d, &row, s)
}

func (t testSender) sendSample(
	ctx context.Context, d *config.Destination, row *destination.Row, s operator.SampleEvent,
) (operator.Exchange, error) {
	event := preview.TestEvent(d.Name, d.URL, row, s)
	// If the outbox is missing or refuses the payload, the test still shows whether the receiver works.
	stored, _ := preview.AsStored(ctx, t.pool, TablesOf(t.cfg, d), event.Payload)
	event.Payload, event.Kind = stored.Payload, stored.Kind
	if s.PayloadVersion != "" {
		d.PayloadVersion = s.PayloadVersion
	}
	if err := d.Pin().Check(); err != nil {
		return operator.Exchange{}, operator.Invalidf("payload_version %w", err)
	}
	if d.Versions != nil {
		written := d.Versions.Current
		if len(s.Payload) == 0 || s.IsPlaceholder { // No conversion is meant for it.
			written = d.Pin().Shown()
		}
		event.Headers = outbox.WithVersion(nil, written)
	}
	return t.exchange(ctx, d, event, true)
}

// TablesOf returns the outbox tables whose events a destination can get.
func TablesOf(cfg *config.Config, d *config.Destination) outboxtable.Set {
	return slices.DeleteFunc(Outboxes(cfg), func(t outboxtable.Table) bool {
		isPlaceholder := t.Outbox == "" && cfg.Outbox.Table == ""
		return isPlaceholder || len(d.Match.Outboxes) > 0 && !slices.Contains(d.Match.Outboxes, t.Outbox)
	})
}

// exchange returns the request or message that an event becomes at a destination, and sends it if send is true.
func (t testSender) exchange(
	ctx context.Context, d *config.Destination, event *outbox.Event, send bool,
) (x operator.Exchange, err error) {
	destinations := t.destinations
	destinations.Config = t.current()
	event, err = d.Pin().In(event)
	if err != nil {
		return operator.Exchange{Error: err.Error()}, nil
	}
	round := sender.Round{Event: event, First: 1, Attempts: 1}
	if kind, isQueue := kinds.Of(d.Kind); isQueue {
		options, err := destinations.QueueOptions(d, kind)
		if err != nil {
			return x, err
		}
		return preview.Publish(ctx, options, d.URL, round, send)
	}
	options, err := destinations.httpOptions(d)
	if err != nil {
		return x, err
	}
	if transport, ok := options.Transport.(*httpclient.Transport); ok {
		// Each test has its own connection.
		defer transport.CloseIdleConnections()
	}
	// No other event joins the batch.
	d.Batch.MaxWait = 0
	newSender := func(o webhook.Options) sender.Sender { return httpSender(d, o, 1) }
	x, err = preview.Request(ctx, options, newSender, round, send)
	x.URL = destination.HideRequestURL(x.URL, d.URL)
	return x, err
}

// preview returns the request that an outbox event would become. It sends nothing.
func (t testSender) preview(ctx context.Context, name, id string) (x operator.Exchange, err error) {
	d, _, err := t.find(ctx, name)
	if err != nil {
		return x, err
	}
	event, err := preview.ReadEvent(ctx, t.pool, Outboxes(t.cfg), t.cfg.IDPrefixes(), id)
	if err != nil {
		return x, err
	}
	wants, err := t.wants(ctx, name)
	if err != nil {
		return x, err
	}
	x, err = t.exchange(ctx, &d, event, false)
	matches, matchErr := wants.Match(event)
	x.Unwanted = !matches || matchErr != nil || wants.Tenant != "" && wants.Tenant != event.Tenant
	return x, err
}
