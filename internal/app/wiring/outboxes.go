package wiring

import (
	"strings"

	"github.com/cdc-relay/cdc-relay/decoder"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
)

// Outboxes returns the outboxes that are tables. The first is always a single table, so that no other package needs a
// special case: if the configuration names none, it is an empty placeholder in the relay's schema.
func Outboxes(cfg *config.Config) outboxtable.Set {
	o := cfg.Outbox
	unnamed := config.NamedOutbox{
		Table: o.Table, Columns: o.Columns, MarkProcessed: o.MarkProcessed, Retention: o.Retention,
		ForgottenAge: o.ForgottenAge, ProcessedValue: o.ProcessedValue, DeleteHistory: o.DeleteHistory,
	}
	var exact, globs outboxtable.Set
	for _, o := range append([]config.NamedOutbox{unnamed}, cfg.Outboxes...) {
		if o.Table == "" {
			continue
		}
		t := table(o)
		t.ReportOnly = cfg.Outbox.Reconcile == "report" || o.Reconcile == "report"
		if t.Name.IsGlob() {
			globs = append(globs, t)
		} else {
			exact = append(exact, t)
		}
	}
	if len(exact) == 0 {
		unnamed.Retention = 0
		none := table(unnamed)
		none.Name = cfg.OutboxName()
		exact = outboxtable.Set{none}
	}
	return append(exact, globs...)
}

// table converts a configured outbox. config.Load has checked its name.
func table(o config.NamedOutbox) outboxtable.Table {
	name, _ := catalog.ParseName(o.Table)
	c := o.Columns
	columns := outbox.Columns{
		ID: c.ID, AggregateType: c.AggregateType, AggregateID: c.AggregateID, EventType: c.EventType, Payload: c.Payload,
		Headers: c.Headers, Tenant: c.Tenant, CreatedAt: c.CreatedAt, ProcessedAt: c.ProcessedAt,
		ProcessedValue: o.ProcessedValue, DeliverAt: c.DeliverAt, PayloadVersion: c.PayloadVersion,
	}
	return outboxtable.Table{
		Outbox: o.Name, Name: name, Tenant: o.Tenant, Columns: columns, Marked: o.MarkProcessed,
		Retention: o.Retention, Forgotten: o.ForgottenAge, DeletesHistory: o.DeleteHistory,
	}
}

// HasNamedOutboxes reports whether any outbox has a name. Only then can a table become an outbox while the relay runs.
func HasNamedOutboxes(cfg *config.Config) bool { return len(NamedTables(cfg)) > 0 }

// NamedTables returns the names and globs of the tables whose outboxes have a name.
func NamedTables(cfg *config.Config) (names []catalog.Name) {
	for _, t := range Outboxes(cfg) {
		if t.Outbox != "" {
			names = append(names, t.Name)
		}
	}
	return names
}

// StoredEvents returns all tables from which events can be read.
func StoredEvents(cfg *config.Config) outboxtable.Set {
	return append(Outboxes(cfg), storedMessages(cfg)...)
}

// storedMessages returns the logical messages that the delivery log stores as outbox tables, so that they can be
// replayed.
func storedMessages(cfg *config.Config) (stored outboxtable.Set) {
	if !cfg.DeliveryLog.Payloads {
		return nil
	}
	for _, name := range cfg.MessageOutboxes() {
		stored = append(stored, outboxtable.Table{
			Outbox: name, Name: catalog.Name{Schema: cfg.Database.Schema, Table: "messages"},
			Part: "o.outbox = " + catalog.Literal(name),
			Columns: outbox.Columns{
				ID: "id", AggregateType: "aggregate_type", AggregateID: "aggregate_id", EventType: "event_type",
				Payload: "payload", Headers: "headers", CreatedAt: "created_at", Tenant: "tenant",
			},
		})
	}
	return stored
}

// Sources returns which rows and messages of a stream are events. oids has the OIDs of the tables that are known.
func Sources(cfg *config.Config, oids map[catalog.Name]uint32) decoder.Sources {
	sources := decoder.Sources{Messages: make(map[string]string), Tenants: make(map[string]string)}
	for _, t := range Outboxes(cfg) {
		source := decoder.Table{
			Outbox: t.Outbox, Schema: t.Name.Schema, Name: t.Name.Table, OID: oids[t.Name], Tenant: t.Tenant,
			Columns: t.Columns,
		}
		if !t.Marked {
			source.Columns.ProcessedAt = ""
		}
		if t.Name.IsGlob() {
			source.HasManySchemas = strings.Contains(t.Name.Schema, "*")
			source.Many = func(schema, name string) (outbox, tenant string, fits bool) {
				member, fits := t.Member(catalog.Name{Schema: schema, Table: name})
				return member.Outbox, member.Tenant, fits
			}
		}
		sources.Tables = append(sources.Tables, source)
	}
	for _, o := range cfg.Outboxes {
		if o.MessagePrefix != "" {
			sources.Messages[o.MessagePrefix], sources.Tenants[o.Name] = o.Name, o.Tenant
		}
	}
	if cfg.DestinationsTable.Enabled {
		sources.Changes = decoder.Relation{Schema: cfg.Database.Schema, Name: "destination_changes"}
	}
	if cfg.HasInboxQueue() {
		// config.Load has checked the name.
		name, _ := catalog.ParseName(cfg.Inbox.Table)
		sources.Inbox = decoder.Relation{Schema: name.Schema, Name: name.Table}
	}
	return sources
}
