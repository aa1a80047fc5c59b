package config

import (
	"net"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/config/document"
	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
	"github.com/cdc-relay/cdc-relay/internal/operator/alert"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
)

// check returns an error about the first setting that is not valid. Each step may rely on the earlier ones.
func (c *Config) check(src origin) error {
	v := newChecker()
	for _, check := range []func(checker){
		c.checkSecrets, c.checkDatabase, c.checkLogin, c.checkOutbox, c.checkSlot, c.checkOutboxes, c.checkTable,
		c.checkSignatures, c.checkDestinations, c.checkLimits, c.checkListeners, c.checkAlerts, c.checkInbox, c.checkAdmin,
		c.checkTelemetry, c.checkPortal, c.checkEventTypes, c.checkIDPrefixes, c.checkPayloadVersions,
	} {
		if check(v); v.failed() {
			return src.at(v.first.key, v.first.text)
		}
	}
	return nil
}

func (c *Config) checkDatabase(v checker) {
	// Only the password and certificate files can differ, and each connection reads those itself.
	if c.origin.reread {
		return
	}
	db, v := c.Database, v.in("database")
	v.rejectIf(db.URL == "", "url",
		"is empty; set it to the database with the outbox, as in postgres://user@host/database")
	v.noError("url", errorOf(postgres.Parse(db.URL)))
	if db.ReplicationURL != "" {
		v.noError("replication_url", errorOf(postgres.Parse(db.ReplicationURL)))
	}
	if db.PasswordFile != "" {
		v.noError("password_file", errorOf(parse.TokenFile(db.PasswordFile)))
	}
	v.notEmpty("schema", db.Schema)
	if id := db.SystemIdentifier; id != "" {
		_, err := strconv.ParseUint(strings.TrimPrefix(id, "-"), 10, 64)
		v.rejectIf(err != nil, "system_identifier", "is %q, not the number that doctor shows", id)
	}
	minimum := c.minConnections().Sum()
	v.rejectIf(db.MaxConnections != 0 && db.MaxConnections < minimum, "max_connections",
		"must be %d or more for this config, or 0 for automatic sizing", minimum)
}

func (c *Config) checkOutbox(v checker) {
	if c.Outbox.Table != "" || len(c.Outboxes) == 0 {
		v.noError("outbox.table", errorOf(catalog.ParseName(c.Outbox.Table)))
	}
	c.Outbox.Columns.check(v.in("outbox"), c.Outbox.MarkProcessed, c.Outbox.Retention)
	v.oneOf("outbox.reconcile", c.Outbox.Reconcile, "send", "report")
}

// slotName matches the names that Postgres allows.
// https://www.postgresql.org/docs/current/warm-standby.html#STREAMING-REPLICATION-SLOTS-MANIPULATION
var slotName = regexp.MustCompile(`^[a-z0-9_]{1,63}$`)

// maxShards is far more than one server can decode at once.
const maxShards = 64

func (c *Config) checkSlot(v checker) {
	s, v := c.Slot, v.in("slot")
	v.rejectIf(!slotName.MatchString(s.Name), "name", "must be 1 to 63 of the characters a-z, 0-9 and _")
	v.rejectIf(s.Shards < 1 || s.Shards > maxShards, "shards", "is %d, not 1 to %d", s.Shards, maxShards)
	v.rejectIf(s.Shards > 1 && len(s.Name) > 60, "name", "is too long: with slot.shards a number is appended to it")
	v.rejectIf(c.SetBacklog(s.Backlog) != nil, "backlog", "is %q, not ask, send, skip or a time such as 24h", s.Backlog)
	v.oneOf("on_lost", s.OnLost, "recover", "fail")
	v.notEmpty("publication", s.Publication)
}

// outboxName excludes the characters that separate names from other text, such as spaces and commas.
var outboxName = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,63}$`)

func (c *Config) checkOutboxes(v checker) {
	names, prefixes, tables := make(map[string]bool), make(map[string]bool), map[string]bool{c.Outbox.Table: true}
	for i, o := range c.Outboxes {
		v, prefix := v.in(indexed("outboxes", i)), o.MessagePrefix
		v.rejectIf(!outboxName.MatchString(o.Name), "name", "must be 1 to 63 letters, digits, _, . or -")
		v.rejectIf(names[o.Name], "name", "two outboxes are called %s", o.Name)
		v.rejectIf((o.Table == "") == (prefix == ""), "", "must have either a table or a message_prefix")
		if o.Table == "" {
			v.rejectIf(prefixes[prefix], "message_prefix", "%s is already the prefix of another outbox", prefix)
		} else {
			v.rejectIf(tables[o.Table], "table", "%s is already the table of another outbox", o.Table)
			name, err := catalog.ParseName(o.Table)
			v.noError("table", err)
			v.rejectIf(strings.Contains(o.Tenant, "*") && !name.IsGlob(), "tenant", "has a *, but table has none")
			o.Columns.check(v, o.MarkProcessed, o.Retention)
			v.oneOf("reconcile", o.Reconcile, "send", "report")
		}
		names[o.Name], tables[o.Table], prefixes[prefix] = true, true, true
	}
	for i, d := range c.Destinations {
		for _, name := range d.Match.Outboxes {
			v.rejectIf(!names[name], indexed("destinations", i)+".match.outboxes", "names %s, which is not in outboxes", name)
		}
	}
}

// check checks the keys that outbox and the entries of outboxes have in common.
func (c *Columns) check(v checker, marked bool, retention time.Duration) {
	v.rejectIf(c.ID == "", "columns.id", "is empty; events need an id")
	v.rejectIf(c.Payload == "", "columns.payload", "is empty; there would be nothing to send")
	v.rejectIf(marked && c.DeliverAt != "" && c.DeliverAt == c.ProcessedAt, "columns.deliver_at",
		"is the same as columns.processed_at; a delayed event would count as processed")
	v.rejectIf(marked && c.ProcessedAt == "", "columns.processed_at", "is empty while mark_processed is true")
	v.rejectIf(retention < 0 || retention > 0 && !marked, "retention", "needs mark_processed, and can't be negative")
}

func (c *Config) checkTable(v checker) {
	table, v := c.DestinationsTable, v.in("destinations_table")
	v.rejectIf(table.DisableAfter < 0, "disable_after", "can't be negative; 0 means never")
	v.rejectIf(table.WarnAfter < 0, "warn_after", "can't be negative; 0 means never")
	v.schedule("retry.schedule", table.Retry.Schedule)
	table.Defaults.check(v.in("defaults"))
	v.noError("encryption_key", errorOf(c.Keys()))
}

func (c *Config) checkDestinations(v checker) {
	c.Retry.check(v.in("retry"))
	seen := make(map[string]bool)
	for i, d := range c.Destinations {
		v := v.in(indexed("destinations", i))
		v.rejectIf(seen[d.Name], "name", "two destinations are called %q", d.Name)
		seen[d.Name] = true
		d.check(v)
		c.RetryOf(&d).check(v.in("retry"))
	}
	v.networks("dispatcher.denied_networks", c.Dispatcher.DeniedNetworks)
}

func (c *Config) checkLimits(v checker) {
	v.positive("delivery_log.retention", c.DeliveryLog.Retention)
	saved := c.Checkpoints
	v.rejectIf(min(saved.Every, saved.Retention, saved.Hold.MaxAge) <= 0 || saved.Hold.MaxBytes <= 0, "checkpoints",
		"every, retention and the limits of hold must be above 0")
	v.atLeastOne("dispatcher.concurrency", c.Dispatcher.Concurrency)
	v.atLeastOne("dispatcher.connections", c.Dispatcher.Connections)
	v.atLeastOne("window.events", c.Window.Events)
	v.atLeastOne("window.bytes", int(c.Window.Bytes))
	v.rejectIf(c.Settle.BatchSize < 1 || c.Settle.MaxDelay < 0, "settle",
		"batch_size must be 1 or more, max_delay not negative")
	v.positive("shutdown_timeout", c.ShutdownTimeout)
	v.rejectIf(c.ShutdownDelay < 0, "shutdown_delay", "must not be negative")
	v.atLeastOne("parking.max_rows", c.Parking.MaxRows)
	v.oneOf("parking.when_full", c.Parking.WhenFull, "stop", "continue")
	v.positive("circuit_breaker.pause", c.CircuitBreaker.Pause)
}

var installationName = regexp.MustCompile(`^[\w.-]{0,63}$`)

func (c *Config) checkAlerts(v checker) {
	v.rejectIf(!installationName.MatchString(c.Installation), "installation",
		"may have only up to 63 letters, digits, dots, hyphens and underscores")
	v.rejectIf(c.Alerts.LateAfter < 0, "alerts.late_after", "must be 0 or more")
	for i, a := range c.Alerts.URLs {
		v := v.in(indexed("alerts.urls", i))
		v.noError("", checkURL(a.URL))
		kind, err := alert.ParseType(a.Type)
		v.noError("type", err)
		v.rejectIf(kind == alert.PagerDuty && a.RoutingKey == "", "routing_key", "is empty; PagerDuty requires it")
		v.rejectIf(a.OwnSeverity && kind != alert.PagerDuty, "own_severity", "is only for the type pagerduty")
		v.rejectIf(a.Updates && kind != alert.Generic, "updates", "is only for the type generic")
		if len(a.Secrets) > 0 {
			v.noError("secrets", errorOf(signature.NewSigner(signature.Standard(), a.Secrets)))
		}
	}
}

func (c *Config) checkTelemetry(v checker) {
	if t := c.Tracing; t.Endpoint != "" {
		err := checkURL(t.Endpoint)
		v.rejectIf(err != nil, "tracing.endpoint", "%v; an example is http://127.0.0.1:4318", err)
		v.rejectIf(t.SampleRatio < 0 || t.SampleRatio > 1, "tracing.sample_ratio", "must be from 0 to 1")
	}
	_, err := zerolog.ParseLevel(c.Log.Level)
	v.rejectIf(err != nil || c.Log.Level == "", "log.level", "is %q, not trace, debug, info, warn or error", c.Log.Level)
	v.oneOf("log.format", c.Log.Format, "json", "console")
}

// checkListeners rejects addresses that would fail only at the start.
func (c *Config) checkListeners(v checker) {
	keys := make(map[string]string) // by address
	for _, f := range document.Fields(c) {
		if f.Name() != "listen" || f.Value.IsZero() {
			continue
		}
		address := f.Value.String()
		isPort := errorOf(strconv.ParseUint(address, 10, 16)) == nil
		v.rejectIf(isPort, f.Key, `is %s, not host:port; write ":%[1]s", or 127.0.0.1:%[1]s for loopback`, address)
		_, service, splitErr := net.SplitHostPort(address)
		port, err := net.LookupPort("tcp", service)
		v.rejectIf(splitErr != nil || err != nil, f.Key, "is %q, not host:port as in 127.0.0.1:8081", address)
		v.rejectIf(keys[address] != "" && port != 0, f.Key, "is the same as %s; each needs its own port", keys[address])
		keys[address] = f.Key
	}
}
