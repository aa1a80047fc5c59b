package config

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/dispatcher/message"
	"github.com/cdc-relay/cdc-relay/dispatcher/webhook"
	"github.com/cdc-relay/cdc-relay/internal/lib/glob"
	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

// HasRelay reports whether events of the outbox are delivered. Otherwise only the inbox runs.
func (c *Config) HasRelay() bool {
	return len(c.Destinations) > 0 || c.DestinationsTable.Enabled || c.HasInboxQueue()
}

// SetBacklog sets slot.backlog. It stores an age in the form of time.ParseDuration.
func (c *Config) SetBacklog(choice string) error {
	if word := strings.ToLower(choice); word == "ask" || word == "send" || word == "skip" {
		c.Slot.Backlog = word
		return nil
	}
	age, err := parse.Duration(choice)
	if err != nil || age < time.Second {
		return fmt.Errorf("--backlog is %q, not send, skip or a time such as 24h", choice)
	}
	c.Slot.Backlog = parse.FormatDuration(age)
	return nil
}

// HasInboxQueue reports whether a queue wakes the workers of the inbox.
func (c *Config) HasInboxQueue() bool {
	return c.Inbox.Listen != "" && c.Inbox.Processing.Queue.Kind != ""
}

// Keys returns the keys that encrypt the secrets of dynamic destinations; none if they are stored as plain text.
func (c *Config) Keys() (destination.Keys, error) {
	if c.DestinationsTable.EncryptionKey == "" {
		if len(c.DestinationsTable.OldEncryptionKeys) > 0 {
			return destination.Keys{}, errors.New("is empty while old_encryption_keys is set")
		}
		return destination.Keys{}, nil
	}
	keys := append([]string{c.DestinationsTable.EncryptionKey}, c.DestinationsTable.OldEncryptionKeys...)
	return destination.NewKeys(keys...)
}

// IsInboxOnly reports whether the process only runs an inbox.
func (c *Config) IsInboxOnly() bool { return !c.HasRelay() && c.Inbox.Listen != "" }

// DestinationNames returns the names of the destinations, in the order of the file.
func (c *Config) DestinationNames() []string {
	names := make([]string, len(c.Destinations))
	for i, d := range c.Destinations {
		names[i] = d.Name
	}
	if c.HasInboxQueue() {
		names = append(names, outbox.InboxQueue)
	}
	return names
}

// OutboxName returns the configured table. If there is none, it returns an empty table of the relay's own schema, so
// that other code needs no special case.
func (c *Config) OutboxName() catalog.Name {
	if c.Outbox.Table == "" {
		return catalog.Name{Schema: c.Database.Schema, Table: "no_outbox"}
	}
	name, _ := catalog.ParseName(c.Outbox.Table)
	return name
}

// Address returns the parsed URL.
func (d *Destination) Address() webhook.Address {
	// Load has checked the URL.
	address, _ := webhook.ParseAddress(d.URL)
	return address
}

// Content returns the options for the body of requests. source is the CloudEvents source attribute.
func (d *Destination) Content(source string) message.ContentOptions {
	return message.ContentOptions{
		Shape: message.Shape(d.Body), Source: source, Transform: d.Transform, Listed: d.Batch.MaxEvents > 0,
		Limited: d.Limited,
	}
}

// Target returns what the receipts of the destination's deliveries say about it.
func (d *Destination) Target(source string) *outbox.Target {
	address := destination.HideURL(d.URL)
	// The database's encoding may lack other characters than ASCII.
	address = message.PercentEncode(address, func(i int) bool { return address[i] > '~' })
	t := outbox.Target{
		Address: address, Body: d.Body, IsBatch: d.Batch.MaxEvents > 0, Source: source,
		TransformSHA256: outbox.TransformSHA256(d.Transform),
	}
	t.PayloadVersion, t.Conversions = d.Pin().Stored()
	if d.Limited {
		t.Transform = d.Transform
	}
	return t.WithID()
}

// StatusRules returns the rules that classify the receiver's responses.
func (d *Destination) StatusRules(r Retry) webhook.StatusRules {
	// Load has checked the statuses.
	success, _ := statuses(d.Success)
	permanent, _ := statuses(d.Permanent)
	return webhook.StatusRules{Success: success, Permanent: permanent, MaxRetryAfter: r.MaxRetryAfter}
}

// statuses parses a list of response statuses. It returns nil for an empty list.
func statuses(texts []string) (all []webhook.Statuses, err error) {
	for _, text := range texts {
		s, err := webhook.ParseStatuses(text)
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return all, nil
}

// RetryOf returns a destination's retry settings. Keys that it doesn't set come from the top level.
func (c *Config) RetryOf(d *Destination) Retry {
	own, common := d.Retry, c.Retry
	if own.Schedule == nil {
		own.Schedule = common.Schedule
	}
	own.Inline.Attempts = cmp.Or(own.Inline.Attempts, common.Inline.Attempts)
	own.Inline.MinWait = cmp.Or(own.Inline.MinWait, common.Inline.MinWait)
	own.Inline.MaxWait = cmp.Or(own.Inline.MaxWait, common.Inline.MaxWait)
	own.MaxRetryAfter = cmp.Or(own.MaxRetryAfter, common.MaxRetryAfter)
	return own
}

// Wants returns the rules that select the destination's events. An entry may contain several patterns.
func (d *Destination) Wants() match.Rules {
	return match.Rules{
		EventTypes: glob.Patterns(d.Match.EventTypes), AggregateTypes: glob.Patterns(d.Match.AggregateTypes),
		Outboxes: d.Match.Outboxes, Expression: d.Match.Expression, Notices: d.Notices, Limited: d.Limited,
		Hidden: d.Hidden, Version: d.Pin(),
	}
}

// Load reads the certificates. It returns nil if none are configured, which selects the system's.
func (t TLS) Load() (*tls.Config, error) {
	if t == (TLS{}) {
		return nil, nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if t.CAFile != "" {
		pem, err := parse.PEMFile(t.CAFile)
		if err != nil {
			return nil, fmt.Errorf("ca_file: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, errors.New("ca_file contains no PEM certificate; convert DER with openssl x509 -inform der")
		}
	}
	if t.CertFile != "" || t.KeyFile != "" {
		pair, err := t.keyPair()
		if err != nil {
			return nil, fmt.Errorf("cert_file and key_file: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

func (t TLS) keyPair() (tls.Certificate, error) {
	if t.CertFile == "" || t.KeyFile == "" {
		return tls.Certificate{}, errors.New("only one is set; both may name the same file")
	}
	certificate, err := parse.PEMFile(t.CertFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := parse.PEMFile(t.KeyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(certificate, key)
}

// DeniedPrefixes returns dispatcher.denied_networks, which Load has checked.
func (c *Config) DeniedPrefixes() []netip.Prefix { return prefixes(c.Dispatcher.DeniedNetworks) }

// prefixes leaves out invalid networks, which only a part that is turned off can have.
func prefixes(texts []string) (networks []netip.Prefix) {
	for _, text := range texts {
		if network, err := netip.ParsePrefix(text); err == nil {
			networks = append(networks, network)
		}
	}
	return networks
}

// MessageOutboxes returns the names of the outboxes that are logical messages, without a table.
func (c *Config) MessageOutboxes() (names []string) {
	for _, o := range c.Outboxes {
		if o.MessagePrefix != "" {
			names = append(names, o.Name)
		}
	}
	return names
}
