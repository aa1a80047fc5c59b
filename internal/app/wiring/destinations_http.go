package wiring

import (
	"cmp"
	"net/http"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/message"
	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/dispatcher/webhook"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/lib/batch"
	"github.com/cdc-relay/cdc-relay/internal/lib/httpclient"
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
	retry := b.Config.RetryOf(d)
	o = webhook.Options{
		Address: d.Address(), Method: d.Method, Header: header, Encoder: encoder, ContentType: d.ContentType,
		UserAgent: userAgent, Signer: signer, Transport: b.httpTransport(d, transport), Timeout: d.Timeout,
		Wait: func(attempt int) time.Duration {
			return backoff.Wait(retry.Inline.MinWait, retry.Inline.MaxWait, attempt)
		},
		StatusRules: d.StatusRules(retry), Now: time.Now, Tracer: b.Tracer, TypeHeaders: formats.TypeHeaders(),
		Target: d.Target(b.source()),
	}
	authorize(&o, d, transport)
	return o, nil
}

// transport returns the connection settings that endpoints and queues have in common.
func (b *Destinations) transport(d *config.Destination) (o webhook.TransportOptions, err error) {
	o.Connections, o.ConnectTimeout = d.Concurrency, min(d.Timeout, 5*time.Second)
	o.AllowPrivateNetworks = d.AllowPrivateNetworks
	o.DeniedNetworks = b.Config.DeniedPrefixes()
	o.TLS, err = d.LoadTLS()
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

// httpTransport returns the destination's own connections, or those that it shares with others at the same host.
func (b *Destinations) httpTransport(d *config.Destination, o webhook.TransportOptions) *httpclient.Transport {
	create := func(connections int) *httpclient.Transport {
		o.Connections = connections
		return httpclient.New(webhook.NewTransport(o), httpclient.Options{MaxAge: d.ConnectionMaxAge, Idle: b.Idle})
	}
	if b.hosts == nil {
		return create(b.concurrency(d))
	}
	certificates := [...]any{d.TLS, d.Certificate}
	key := hostKey{d.Address().Origin(), certificates, o.AllowPrivateNetworks, d.ConnectionMaxAge, o.ConnectTimeout}
	return b.hosts.get(key, func() *httpclient.Transport { return create(b.Config.Dispatcher.Connections) })
}
