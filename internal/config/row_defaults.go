package config

import (
	"cmp"
	"maps"
	"mime"
	"slices"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/message"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

// RowDefaults are settings that dynamic destinations inherit.
type RowDefaults struct {
	// The format of the body, as for a destination. standard puts the event's type into the signed body. A row with batch
	// doesn't inherit cloudevents-binary.
	Body string `yaml:"body" jsonschema:"enum=,enum=payload,enum=standard,enum=cloudevents,enum=cloudevents-binary"`
	// aggregate or none, as for a destination.
	Ordering string `yaml:"ordering" jsonschema:"enum=,enum=aggregate,enum=none"`
	// How long one attempt may take; 0 means 10s.
	Timeout time.Duration `yaml:"timeout"`
	// The maximum number of simultaneous deliveries to each row; 0 means 64.
	Concurrency int `yaml:"concurrency" read:"concurrency"`
	// The maximum deliveries per second to each row; 0 for no limit. A row with rate_limit: 0 has none.
	RateLimit float64 `yaml:"rate_limit"`
	// Headers of each request, unless a row or its signature sets the same. Every customer receives them, so they must
	// have no secret. Authorization and Cookie are refused.
	Headers map[string]string `yaml:"headers"`
	// The Content-Type, such as application/json for JSON in a text column. A row with a transform, a batch or another
	// body than that of the defaults doesn't inherit it.
	ContentType string `yaml:"content_type"`
	// A client certificate for customers that require one.
	TLS ClientCertificate `yaml:"tls"`
}

func (r RowDefaults) check(v checker) {
	v.oneOf("body", cmp.Or(r.Body, "payload"), "payload", "standard", "cloudevents", "cloudevents-binary")
	v.oneOf("ordering", cmp.Or(r.Ordering, "aggregate"), "aggregate", "none")
	v.rejectIf(r.Timeout < 0 || r.Concurrency < 0 || r.RateLimit < 0, "",
		"timeout, concurrency and rate_limit can't be negative")
	v.noError("headers", errorOf(message.FixedHeader(r.Headers)))
	for name := range r.Headers {
		isCredential := slices.Contains([]string{"authorization", "proxy-authorization", "cookie"}, strings.ToLower(name))
		v.rejectIf(isCredential || isPath(name), "headers",
			"%s would give one credential to every customer; set auth in each row instead", name)
	}
	if r.ContentType != "" {
		_, _, err := mime.ParseMediaType(r.ContentType)
		v.rejectIf(err != nil || !strings.Contains(r.ContentType, "/"), "content_type",
			"is %q, not a type such as application/json", r.ContentType)
	}
}

// Inherit returns the parsed settings of a row, with the signature formats and the defaults that it takes from the
// config. No default may make a row invalid, because the row would then miss events.
func (c *Config) Inherit(row destination.Row, d Destination) Destination {
	d.CustomSchemes, d.Versions = c.customSchemes(), c.versions
	if !row.IsHTTP() {
		return d
	}
	if d.Signature == "" {
		d.Signature = c.DestinationsTable.Signature
		d.InheritsFormats = d.Signature != "" || len(c.Signatures) > 0
	}
	defaults := c.DestinationsTable.Defaults
	if d.Batch.MaxEvents == 0 || defaults.Body != string(message.CloudEventsBinary) {
		d.Body = cmp.Or(d.Body, defaults.Body)
	}
	if !d.SetsRateLimit {
		d.RateLimit = defaults.RateLimit
	}
	if d.Batch.MaxEvents == 0 && d.Transform == "" && cmp.Or(d.Body, "payload") == cmp.Or(defaults.Body, "payload") {
		d.ContentType = cmp.Or(d.ContentType, defaults.ContentType)
	}
	if d.TLS.CertFile == "" {
		d.Certificate = c.certificate
	}
	d.inheritHeaders(defaults.Headers)
	d.Ordering = cmp.Or(d.Ordering, defaults.Ordering)
	d.Timeout = cmp.Or(d.Timeout, defaults.Timeout)
	d.Concurrency = cmp.Or(d.Concurrency, defaults.Concurrency)
	return d
}

// inheritHeaders makes a new map, because rows with the same settings share theirs.
func (d *Destination) inheritHeaders(defaults map[string]string) {
	if len(defaults) == 0 {
		return
	}
	signing := *d
	signing.Signature = cmp.Or(d.Signature, "standard")
	formats, _ := signing.Formats() // checkSigning reports the error.
	all := maps.Clone(defaults)
	maps.DeleteFunc(all, func(name, _ string) bool {
		isSame := func(own string) bool { return strings.EqualFold(own, name) }
		return formats.Sets(name) || slices.ContainsFunc(slices.Collect(maps.Keys(d.Headers)), isSame)
	})
	maps.Copy(all, d.Headers)
	d.Headers = all
}
