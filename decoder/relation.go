package decoder

import (
	"fmt"
	"slices"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// Sources says which relations and messages of a stream concern the relay. Names are exact, as in the catalog.
type Sources struct {
	Tables   []Table
	Changes  Relation          // changes of dynamic destinations
	Inbox    Relation          // stored webhooks
	Messages map[string]string // outboxes without a table, by the prefix of their messages
	Tenants  map[string]string // tenants of messages that name none, by outbox
	// TimeDomains has the type modifiers of the domains over timestamps, by their object identifiers.
	TimeDomains map[uint32]int32
	// PartitionKeys has the columns by which tables are partitioned on any level, by the tables' object identifiers.
	PartitionKeys map[uint32][]string
	Encoding      string // server_encoding
	// KeepsOldSchemas means a server before version 16, which doesn't describe a table again if its schema is renamed.
	KeepsOldSchemas bool
}

// Relation names a relation; its zero value names none.
type Relation struct{ Schema, Name string }

// Table is an outbox table.
type Table struct {
	Outbox string // It is the outbox name of its events, or "" for the only outbox.
	Schema string
	Name   string
	OID    uint32 // It identifies the table across renames, and is 0 if unknown.
	// Columns that are named must exist: continuing without one would silently lose order, routing or headers. Only
	// ProcessedAt may be missing. A row that is inserted with it set is not an event: it was copied from elsewhere, or an
	// UPDATE has moved it to another partition.
	Columns outbox.Columns
	Tenant  string // It applies if no column has the tenant.
	// Many reports whether a relation is one of the many tables of an outbox, and returns the outbox name and the tenant
	// of its events. It is nil for an outbox of one table.
	Many           func(schema, name string) (outbox, tenant string, fits bool)
	HasManySchemas bool // The name of such a relation's schema decides its outbox name.
}

// table returns the outbox table that matches a relation, or nil.
func (s *Sources) table(id uint32, schema, name string) *Table {
	for _, t := range s.Tables {
		if t.Many != nil {
			of, tenant, fits := t.Many(schema, name)
			if !fits {
				continue
			}
			t.Outbox, t.Tenant, t.Schema, t.Name = of, tenant, schema, name
			return &t
		}
		if id == t.OID || schema == t.Schema && name == t.Name {
			return &t
		}
	}
	return nil
}

// MissingColumnError means that a table lacks a column that the configuration names. Nothing of the transaction may be
// confirmed.
type MissingColumnError struct {
	Schema, Table, Column string
}

func (e *MissingColumnError) Error() string {
	return fmt.Sprintf("table %q.%q has no column %q any more", e.Schema, e.Table, e.Column)
}

// Object identifiers of types.
// https://github.com/postgres/postgres/blob/master/src/include/catalog/pg_type.dat
const (
	oidBytea  = 17
	oidJSON   = 114
	oidBPChar = 1042 // char(n)
	oidUUID   = 2950
	oidJSONB  = 3802

	oidTimestamp   = 1114
	oidTimestamptz = 1184
	firstUserOID   = 16384 // From here on, a type can be a domain.
)

// relation is a table that concerns the relay, as a Relation message described it.
type relation struct {
	Relation
	id      uint32
	outbox  *Table // nil for Sources.Changes and Sources.Inbox
	changes bool
	defect  string // why its rows can't become events
	columns []column
	at      [10]int // index in columns of each column that is read, by the constants below; -1 if there is none
	stamp   stampColumn
	keys    []int // the indexes of the columns of Sources.PartitionKeys
}

type column struct {
	name   string
	oid    uint32
	typmod int32
}

// Indexes into relation.at. All three kinds of relation use the first.
const (
	atID = iota
	atAggregateType
	atAggregateID
	atEventType
	atPayload
	atHeaders
	atTenant
	atDeliverAt
	atPayloadVersion
	atProcessedAt

	atName       = 1 // of a change
	atDefinition = 2 // of a change
)

// locate fills relation.at with the indexes of the named columns.
func (r *relation) locate(names ...string) (err error) {
	for place, name := range names {
		r.at[place] = slices.IndexFunc(r.columns, func(c column) bool { return c.name == name })
		if r.at[place] < 0 && name != "" && err == nil {
			err = &MissingColumnError{Schema: r.Schema, Table: r.Name, Column: name}
		}
	}
	return err
}

// lacksRouting reports whether an outbox lacks a configured column that decides which destinations get an event.
func (r *relation) lacksRouting() bool {
	c := r.outbox.Columns
	lacks := func(place int, name string) bool { return name != "" && r.at[place] < 0 }
	return lacks(atEventType, c.EventType) || lacks(atAggregateType, c.AggregateType) || lacks(atTenant, c.Tenant)
}

// relation reads a Relation message.
func (d *Decoder) relation(m *reader) error {
	id, described, err := d.describe(m)
	if m.err == nil {
		d.relations[id] = described
	}
	return err
}

// describe returns the relation of a Relation message, or nil if it doesn't concern the relay.
func (d *Decoder) describe(m *reader) (id uint32, r *relation, err error) {
	id = m.uint32("relation id")
	r = &relation{id: id, Schema: m.cstring("namespace"), Name: m.cstring("relation name")}
	m.uint8("replica identity")
	for range m.uint16("number of columns") {
		m.uint8("column flags")
		c := column{
			name: m.cstring("column name"), oid: m.uint32("column type"), typmod: int32(m.uint32("column type modifier")),
		}
		if m.err != nil {
			break
		}
		r.columns = append(r.columns, c)
	}
	if m.err != nil {
		return id, nil, m.err
	}
	r.outbox, r.changes = d.sources.table(id, r.Schema, r.Name), r.Relation == d.sources.Changes
	switch {
	case r.outbox != nil:
		c := r.outbox.Columns
		if !slices.ContainsFunc(r.columns, func(column column) bool { return column.name == c.DeliverAt }) {
			c.DeliverAt = "" // Its rows are undated.
		}
		err = r.locate(c.ID, c.AggregateType, c.AggregateID, c.EventType, c.Payload, c.Headers, c.Tenant, c.DeliverAt,
			c.PayloadVersion)
		r.at[atProcessedAt] = slices.IndexFunc(r.columns, func(column column) bool { return column.name == c.ProcessedAt })
		r.stamp = r.findStamp()
		for i, column := range r.columns {
			if column.name != c.ID && slices.Contains(d.sources.PartitionKeys[id], column.name) {
				r.keys = append(r.keys, i)
			}
		}
		if err != nil && r.outbox.Many != nil {
			// The other tables continue, and this one's events become dead letters.
			r.defect, err = err.Error(), nil
		}
	case r.changes:
		err = r.locate("id", "name", "definition")
	case r.Relation == d.sources.Inbox:
		err = r.locate("id")
	default:
		return id, nil, nil
	}
	if err != nil {
		return id, nil, err
	}
	return id, r, nil
}
