package provision

import (
	"context"
	"errors"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
)

// outboxes returns the options of each outbox that is configured by an exact table name. Only their checks refuse
// anything; a PatternChecker checks the other tables.
func (o Options) outboxes() []Options {
	all := []Options{o}
	for _, t := range o.OtherOutboxes {
		if !t.Name.IsGlob() {
			all = append(all, o.forOutbox(t))
		}
	}
	return all
}

// isPlaceholder reports whether a table is the empty one that is used if the configuration names no outbox table.
func (o Options) isPlaceholder(table catalog.Name) bool {
	return table == catalog.Name{Schema: o.Schema, Table: "no_outbox"}
}

// AllOutboxes returns the options of each table that currently is an outbox, including those that match a pattern.
func (o Options) AllOutboxes(ctx context.Context, q catalog.Querier) ([]Options, error) {
	tables, err := o.OtherOutboxes.Find(ctx, q)
	if err != nil {
		return nil, err
	}
	all := []Options{o}
	for _, t := range tables {
		if t.Name != o.Table.Name {
			all = append(all, o.forOutbox(t))
		}
	}
	return all, nil
}

const renamedFix = "rename the table back, or set its new name in outboxes"

// OutboxOIDs returns the OIDs of the outboxes with an exact table name, or an error if one doesn't exist.
func OutboxOIDs(ctx context.Context, q catalog.Querier, o Options) (map[catalog.Name]uint32, error) {
	found := make(map[catalog.Name]uint32)
	for _, of := range o.outboxes() {
		table, err := catalog.Read(ctx, q, of.Table.Name)
		if errors.Is(err, catalog.ErrNoTable) {
			return nil, hint.Wrap(err, renamedFix)
		}
		if err != nil {
			return nil, err
		}
		found[of.Table.Name] = table.OID
	}
	return found, nil
}

// outboxNamed returns the options of the outbox whose name or pattern matches a table.
func (o Options) outboxNamed(table catalog.Name) (Options, bool) {
	for _, t := range o.OtherOutboxes {
		if member, is := t.Member(table); is && table != o.Table.Name {
			return o.forOutbox(member), true
		}
	}
	return o, table == o.Table.Name
}
