package wiring

import (
	"cmp"
	"net/http"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/message"
	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/dispatcher/webhook"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/lib/batch"
)

func httpSender(d *config.Destination, options webhook.Options, connections int) sender.Sender {
	s := webhook.NewSender(options)
	if d.Batch.MaxEvents > 0 {
		return webhook.NewBatchSender(s, batchLimits(d.Batch), connections)
	}
	return s
}

func batchLimits(b config.Batch) batch.Limits {
	return batch.Limits{MaxEvents: b.MaxEvents, MaxWait: b.MaxWait, MaxBytes: int(b.MaxBytes)}
}

func (b *Destinations) httpOptions(d *config.Destination) (o webhook.Options, err error) {
	formats, err := d.Formats()
	if err != nil {
		return o, err
	}
	signer, err := formats.Signer(d.Secrets)
	if err != nil {
		return o, err
	}
	transport, err := b.transport(d)
	if err != nil {
		return o, err
	}
	header, _ := message.FixedHeader(d.Headers) // Package config has checked them.
	userAgent := cmp.Or(header.Get("User-Agent"), "cdc-relay/"+b.Version)
	header.Drop("User-Agent")
	encoder, err := message.NewEncoder(d.Content(b.source()))
	if err != nil {
		return o, err
	}
	transport.Connections, transport.MaxAge, transport.Shared = b.concurrency(d), d.ConnectionMaxAge, b.Shared
	address := d.Address()
	client, retries, err := b.client(d, &address, transport)
	if err != nil {
		return o, err
	}
	o = webhook.Options{
		Address: address, Method: d.Method, Header: header, Encoder: encoder, ContentType: d.ContentType,
		UserAgent: userAgent, Signer: signer, Client: client, Timeout: d.Timeout, Retries: retries,
		StatusRules: d.StatusRules(b.Config.RetryOf(d)), Now: time.Now, Tracer: b.Tracer, TypeHeaders: formats.TypeHeaders(),
	}
	authorize(&o, d, transport)
	return o, nil
}

// transport returns the connection settings that endpoints and queues have in common.
func (b *Destinations) transport(d *config.Destination) (o webhook.TransportOptions, err error) {
	o.Connections, o.ConnectTimeout = d.Concurrency, min(d.Timeout, 5*time.Second)
	o.AllowPrivateNetworks = d.AllowPrivateNetworks
	o.DeniedNetworks = b.Config.DeniedPrefixes()
	o.TLS, err = d.TLS.Load()
	return o, err
}

// authorize sets the credentials of requests.
func authorize(o *webhook.Options, d *config.Destination, transport webhook.TransportOptions) {
	switch a := d.Auth; {
	case a.Bearer != "":
		o.Authorization = "Bearer " + a.Bearer
	case a.Basic.Username != "":
		o.Authorization = webhook.BasicAuthorization(a.Basic.Username, a.Basic.Password)
	case a.OAuth2.ClientID != "":
		o.Tokens = oauthTokens(d, transport)
	}
}

func oauthTokens(d *config.Destination, transport webhook.TransportOptions) *webhook.Tokens {
	transport.Connections = 1
	o := d.Auth.OAuth2
	return webhook.NewTokens(webhook.TokenOptions{
		URL: o.TokenURL, ClientID: o.ClientID, Secret: o.ClientSecret, Scopes: o.Scopes, Params: o.Params,
		Client: &http.Client{Transport: webhook.NewTransport(transport)}, Timeout: d.Timeout, Now: time.Now,
	})
}

// client returns the destination's own client and retries, or those that it shares with others at the same host. For
// a shared client it reduces the address to the path.
func (b *Destinations) client(
	d *config.Destination, address *webhook.Address, o webhook.TransportOptions,
) (webhook.Client, *webhook.Retries, error) {
	inline := b.Config.RetryOf(d).Inline
	if b.hosts == nil {
		client, err := webhook.NewClient(address.Sample(), o)
		return client, webhook.NewRetries(inline.MinWait, inline.MaxWait), err
	}
	*address = address.Rooted()
	o.Connections = b.Config.Dispatcher.Connections
	client, err := b.hosts.Client(address.Origin(), d.TLS, o)
	return client, b.hosts.Retries(inline.MinWait, inline.MaxWait), err
}
