package erasure

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Plan lists the events of a selection, as one snapshot saw them. Erase changes no other events.
type Plan struct {
	Selection
	Events    int      `json:"events"`
	Tables    []Count  `json:"tables"`
	Unsent    int      `json:"discarded_deliveries"` // parked, delayed or dead
	Receivers []string `json:"receivers"`            // destinations that were sent one of the events
	Selected  string   `json:"selected"`             // a digest of the list of events

	InboundTenants []TenantCount `json:"inbound_tenants,omitempty"`

	owners         []TenantCount // InboundTenants, and the partners of events without a tenant
	hasKeyOfTenant bool          // An inbound event matches only in the form tenant/key.

	ids      map[string][]string // by outbox, sorted
	answered map[string][]string // the same for the events whose receipts have a response, which may lack any other row
	inboxIDs []string
	tables   []table
	rule     rule
	origins  map[origin]bool
	tenants  map[string]bool // of the outgoing events; "" for none
}

// Count is the number of rows that one table has of the events.
type Count struct {
	Table string `json:"table"`
	Rows  int    `json:"rows"`
}

// origin is a scope in which ids are unique.
type origin struct {
	inbound               bool
	outbox, aggregateType string
	partner               string
}

// Plan finds the events of a selection, which must have passed its Check. It changes nothing.
func (s *Store) Plan(ctx context.Context, selection Selection) (*Plan, error) {
	p := &Plan{
		Selection: selection, Tables: []Count{}, Receivers: []string{},
		ids: make(map[string][]string), answered: make(map[string][]string),
		origins: make(map[origin]bool), tenants: make(map[string]bool),
		rule: rule{Kind: selection.kind(), Keys: []string{selection.key()}, AggregateType: selection.AggregateType},
	}
	if p.kind() != byTenant && p.Tenant != "" {
		p.rule.Tenants = []string{p.Tenant}
	}
	if s.hasOutboxes(p) {
		if err := s.openTables(ctx, p); err != nil {
			return nil, err
		}
	}
	err := pgx.BeginFunc(postgres.WithoutSnapshot(ctx), s.o.Database, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY`); err != nil {
			return err
		}
		if s.hasOutboxes(p) {
			if err := s.findEvents(ctx, tx, p); err != nil {
				return err
			}
			if err := s.findUsers(ctx, tx, p); err != nil {
				return err
			}
		}
		return s.findInbound(ctx, tx, p)
	})
	if err != nil {
		return nil, fmt.Errorf("find the events of %s: %w", selection, err)
	}
	p.summarize()
	return p, cmp.Or(p.checkTenants(), p.checkOrigins())
}

// hasOutboxes reports whether the selection can include outgoing events.
func (s *Store) hasOutboxes(p *Plan) bool { return s.o.Relay && p.Partner == "" }

func (s *Store) findEvents(ctx context.Context, tx pgx.Tx, p *Plan) error {
	r := &p.rule
	err := tx.QueryRow(ctx, `SELECT pg_snapshot_xmax(s)::text::bigint, ARRAY(SELECT pg_snapshot_xip(s)::text::bigint),
		clock_timestamp() FROM pg_current_snapshot() s`).Scan(&r.Xmax, &r.Xip, &r.At)
	if err != nil {
		return fmt.Errorf("read the snapshot: %w", err)
	}
	for _, t := range p.tables {
		if err := p.find(ctx, tx, p.ids, t.Name.String(), t.query()); err != nil {
			return err
		}
	}
	// The outbox rows have added their spellings to the keys.
	for _, of := range []copies{messages, letters} {
		if err := p.find(ctx, tx, p.ids, s.o.Schema+"."+of.table, s.sql(of.query(p.rule))); err != nil {
			return err
		}
	}
	// A receipt outlives its row, whose id may belong to another event by now. So these ids select no other rows.
	if err := p.find(ctx, tx, p.answered, s.o.Schema+"."+responses.table, s.sql(responses.query(p.rule))); err != nil {
		return err
	}
	if p.count() == 0 && r.Kind == byEvent { // A held checkpoint may have a delivered message.
		if err := p.find(ctx, tx, p.ids, "", s.sql(deliveries.query(p.rule))); err != nil {
			return err
		}
	}
	return s.findDeliveries(ctx, tx, p)
}

// find adds to ids the events that a query returns. The query selects outbox, id, aggregate type, key and tenant. name
// is the table's name, or "" if the table has no content to erase.
func (p *Plan) find(ctx context.Context, tx pgx.Tx, ids map[string][]string, name, query string) error {
	rows, err := tx.Query(ctx, query, p.args())
	if err != nil {
		return fmt.Errorf("read %s: %w", cmp.Or(name, "the delivery log"), err)
	}
	var from origin
	var id, key, tenant string
	tag, err := pgx.ForEachRow(rows, []any{&from.outbox, &id, &from.aggregateType, &key, &tenant}, func() error {
		if p.rule.Kind != byAggregate {
			from.aggregateType = ""
		}
		ids[from.outbox], p.origins[from] = append(ids[from.outbox], id), true
		p.rule.addKey(key)
		p.tenants[tenant] = true
		return nil
	})
	if n := int(tag.RowsAffected()); n > 0 && name != "" {
		p.Tables = append(p.Tables, Count{name, n})
	}
	return postgres.Failed("read "+cmp.Or(name, "the delivery log"), err)
}

// count removes duplicates from the lists of ids, and returns the number of events.
func (p *Plan) count() int {
	for name, ids := range p.ids {
		slices.Sort(ids)
		p.ids[name] = slices.Compact(ids)
	}
	n := len(p.inboxIDs)
	for _, ids := range p.allIDs() {
		n += len(ids)
	}
	return n
}

// allIDs returns the sorted ids of the outgoing events, by outbox.
func (p *Plan) allIDs() map[string][]string {
	all := maps.Clone(p.ids)
	for name, ids := range p.answered {
		all[name] = slices.Compact(slices.Sorted(slices.Values(slices.Concat(all[name], ids))))
	}
	return all
}

// args returns the parameters of the rule's conditions.
func (p *Plan) args() pgx.NamedArgs {
	r := p.rule
	return pgx.NamedArgs{
		"key": p.key(), "keys": r.Keys, "type": r.AggregateType, "outboxes": r.Outboxes, "tenants": r.Tenants,
		"xmax": r.Xmax, "xip": r.Xip, "at": r.At,
	}
}

// listArgs returns args with the parameters of isListed.
func (p *Plan) listArgs() pgx.NamedArgs {
	var outboxes, all []string
	for name, ids := range p.ids {
		outboxes, all = append(outboxes, slices.Repeat([]string{name}, len(ids))...), append(all, ids...)
	}
	args := p.args()
	args["listed_outboxes"], args["listed_ids"] = outboxes, all
	return args
}

func (s *Store) findDeliveries(ctx context.Context, tx pgx.Tx, p *Plan) error {
	if len(p.ids) == 0 {
		return nil
	}
	err := tx.QueryRow(ctx, s.sql(`WITH letters AS (SELECT d.destination, d.state, d.attempt_count
			FROM {schema}.dead_letters d WHERE `+letters.isListed()+`)
		SELECT (SELECT count(*) FROM letters WHERE state NOT IN ('DELIVERED', 'DISCARDED')),
			ARRAY(SELECT destination FROM letters WHERE attempt_count > 0
				UNION SELECT d.destination FROM {schema}.deliveries d WHERE `+deliveries.isListed()+` ORDER BY 1)`),
		p.listArgs()).Scan(&p.Unsent, &p.Receivers)
	return postgres.Failed("read their deliveries", err)
}

func (p *Plan) summarize() {
	p.Events = p.count()
	sum, all := sha256.New(), p.allIDs()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		fmt.Fprintf(sum, "%q%q", name, all[name])
	}
	fmt.Fprintf(sum, "%q", p.inboxIDs)
	p.Selected = fmt.Sprintf("%x", sum.Sum(nil)[:6])
}

// checkOrigins handles an id that is a number. Sequences give the same numbers to unrelated events and aggregates: for
// example, 42 can be an order and an invoice. So such an id must have only one origin, and the rule then covers no
// other origin.
func (p *Plan) checkOrigins() error {
	if p.rule.Kind == byTenant || strings.Trim(p.key(), "0123456789") != "" {
		return nil
	}
	var names []string
	for from := range p.origins {
		switch {
		case from.inbound:
			p.Partner = from.partner
		case p.Outbox != "": // p.Outbox may name all tables of a pattern.
			from.outbox = p.Outbox
		case p.AllTenants && strings.Contains(from.outbox, ":"): // Each table of a pattern may be a tenant's.
			p.rule.Outboxes = append(p.rule.Outboxes, from.outbox)
			from.outbox, _, _ = strings.Cut(from.outbox, ":")
		default:
			p.rule.Outboxes = []string{from.outbox}
		}
		p.rule.AggregateType = cmp.Or(p.rule.AggregateType, from.aggregateType)
		names = append(names, p.describe(from))
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if len(names) > 1 {
		return fmt.Errorf("erase %s: %w: it occurs in %s", p.Selection, ErrAmbiguous, strings.Join(names, ", and in "))
	}
	return nil
}

func (p *Plan) describe(from origin) string {
	if from.inbound {
		return "the inbox, from partner " + from.partner
	}
	text := "outbox " + from.outbox
	if i := slices.IndexFunc(p.tables, func(t table) bool { return t.Outbox == "" }); i >= 0 && from.outbox == "" {
		text += p.tables[i].Name.String()
	}
	if from.aggregateType != "" {
		text += " with the type " + from.aggregateType
	}
	return text
}
