package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/erasure"
	"github.com/cdc-relay/cdc-relay/internal/store/inboxtenant"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/store/replay/saved"
)

// EraseRequest asks for an erasure, or for its preview.
type EraseRequest struct {
	erasure.Selection
	Confirm  bool   `json:"confirm"`  // false for a preview, which changes nothing
	Selected string `json:"selected"` // from the preview; the erasure is rejected if other events match now
	// AllowEmpty accepts a selection that matches no event in any table. The WAL may still have such events.
	AllowEmpty bool `json:"allow_empty"`
}

// Erasure is the preview or the result of an erasure.
type Erasure struct {
	*erasure.Plan
	Erased      bool     `json:"erased"`
	OutOfReach  []string `json:"out_of_reach"`                // places that may keep the content
	Unconfirmed []string `json:"unconfirmed_slots,omitempty"` // slots whose relays may still send or store the events
}

// erasePatience is how long an erasure waits for requests in flight. It covers two attempts with the default timeout.
const erasePatience = 30 * time.Second

// Erase removes the content of events, and keeps the relays from sending them. See package erasure.
func (s *Events) Erase(ctx context.Context, actor string, r EraseRequest) (e Erasure, err error) {
	if err := r.Check(); err != nil {
		return e, InvalidError{err}
	}
	if err := s.resolveSentSelection(ctx, &r.Selection); err != nil {
		return e, err
	}
	e.Plan, err = s.o.Erasures.Plan(ctx, r.Selection)
	if err != nil {
		return e, err
	}
	inbound := s.inboundLeft(ctx, r.Selection)
	isEmpty := e.Events == 0 && len(e.Tables) == 0
	if isEmpty && r.Partner != "" {
		err = (&Inbound{s.core}).checkPartner(ctx, r.Partner)
	}
	switch {
	case err != nil:
		return e, err
	case isEmpty && !r.AllowEmpty && inbound.hasEvents:
		return e, fmt.Errorf("erase %s: %w; that leaves %s", r.Selection, erasure.ErrOnlyInbound,
			strings.Join(inbound.places, ", and "))
	case isEmpty && !r.AllowEmpty:
		return e, fmt.Errorf("erase %s: %w", r.Selection, erasure.ErrNoMatch)
	case isEmpty && r.Aggregate != "" && r.Tenant+r.Partner == "" && !r.AllTenants && s.hasTenants():
		return e, fmt.Errorf("erase %s: %w", r.Selection, erasure.ErrUnknownTenant)
	case r.Selected != "" && r.Selected != e.Selected:
		return e, fmt.Errorf("erase %s: %w", r.Selection, erasure.ErrChanged)
	}
	e.OutOfReach, err = s.outOfReach(ctx, e.Plan)
	if err != nil {
		return e, err
	}
	e.OutOfReach = append(e.OutOfReach, inbound.places...)
	statistics, err := s.o.Erasures.FindStatistics(ctx, e.Plan)
	if err != nil || !r.Confirm {
		e.OutOfReach = append(e.OutOfReach, describeStatistics(statistics)...)
		return e, err
	}
	detail := struct {
		erasure.Selection
		Tables []erasure.Count `json:"tables"`
	}{r.Selection, e.Tables}
	err = s.Audit(ctx, Intent{actor, "erase", r.Selection.String(), detail}, func() (outcome string, err error) {
		e.Unconfirmed, err = s.o.Erasures.Erase(ctx, e.Plan, erasePatience)
		outcome = fmt.Sprintf("%d erased", e.Events)
		if len(e.Unconfirmed) > 0 {
			outcome += "; not confirmed by the relay of " + strings.Join(e.Unconfirmed, ", ")
		}
		return outcome, err
	})
	e.Erased = err == nil
	if e.Erased {
		statistics.Foreign = append(statistics.Foreign, s.o.Erasures.Analyze(ctx, statistics.Owned)...)
	}
	e.OutOfReach = append(e.OutOfReach, describeStatistics(statistics)...)
	return e, err
}

// hasTenants reports whether the config gives events tenants, or routes by them.
func (s *Events) hasTenants() bool {
	return s.o.Dynamic || slices.ContainsFunc(s.o.Outboxes, func(t outboxtable.Table) bool {
		return t.Columns.Tenant != "" || t.Tenant != "" || t.Name.IsGlob()
	})
}

func (s *Events) outOfReach(ctx context.Context, p *erasure.Plan) ([]string, error) {
	places := []string{
		"the WAL, until Postgres recycles it; old row versions, until VACUUM removes them",
		"backups, WAL archives, logs, and copies that your triggers or other programs have made",
	}
	if s.o.Relay {
		held, err := s.o.Checkpoints.List(ctx, saved.Which{Held: true})
		if err != nil {
			return nil, err
		}
		for _, c := range held {
			places = append(places,
				fmt.Sprintf("the WAL that checkpoint %s holds, until you drop it; a replay skips erased events", c.Name))
		}
		places = append(places, "responses in the dead letters of other events that quote these events")
	}
	receivers := "receivers and handlers that have got an event"
	if len(p.Receivers) > 0 {
		receivers += ", such as " + strings.Join(p.Receivers, ", ")
	}
	places = append(places, receivers)
	if p.Partner != "" {
		return append(places, s.besidesInbound(ctx, p.Selection)...), nil
	}
	if p.AggregateType != "" && s.o.HasInbox {
		places = append(places, "inbound events of this entity, until you erase it with --partner instead of its type")
	}
	isOfTenant := p.Event+p.Aggregate == ""
	if isOfTenant && s.o.Dynamic {
		places = append(places, "the tenant's destinations and their test results, until you remove them")
	}
	if isOfTenant && !p.IsWholeTenant() {
		places = append(places, "the tenant's portal users in the audit log, until you erase it in all outboxes")
	}
	others, err := s.o.Erasures.OtherInstallations(ctx, p)
	for _, other := range others {
		places = append(places, describeInstallation(other, p.Portable()))
	}
	return places, err
}

// leftInInbox describes the inbound events that the erasure of an outbox's tenant leaves.
type leftInInbox struct {
	places    []string
	hasEvents bool // A partner has a tenant of the same name.
}

func (s *Events) inboundLeft(ctx context.Context, selection erasure.Selection) (left leftInInbox) {
	if selection.Event+selection.Aggregate+selection.Partner != "" {
		return left
	}
	ctx, cancel := postgres.ForAdvice(ctx)
	defer cancel()
	counts, _ := s.o.Erasures.CountInbound(ctx, selection.Tenant) // The erasure itself needs no inbox.
	for _, c := range counts {
		left.places = append(left.places, fmt.Sprintf("%s of partner %s's tenant of that name, until you run: %s",
			human.Counted(c.Events, "inbound event"), c.Partner, EraseInboundCommand(c.Partner, c.Tenant)))
	}
	if left.hasEvents = len(counts) > 0; !left.hasEvents && s.o.HasInbox {
		left.places = []string{"the inbox, until you erase a partner's tenant with --tenant and --partner"}
	}
	return left
}

// besidesInbound returns what the erasure of a partner's tenant leaves of that tenant.
func (s *Events) besidesInbound(ctx context.Context, selection erasure.Selection) []string {
	if selection.Tenant == "" || selection.Event+selection.Aggregate != "" {
		return nil
	}
	places := []string{"inbound events that were stored without a tenant"}
	if s.o.Relay {
		places = append(places, "the outbox, until you erase its tenant without --partner")
	}
	ctx, cancel := postgres.ForAdvice(ctx)
	defer cancel()
	// The row has no content of events, so a role that can't read it may erase all the same.
	rows, _ := s.o.Tenants.List(ctx, inboxtenant.Filter{Partner: selection.Partner, Tenant: selection.Tenant}, 1)
	if len(rows) > 0 {
		places = append(places, "the tenant's secrets and new events, until you run: cdc-relay inbox tenant remove "+
			terminal.Quote(selection.Partner)+" "+terminal.Argument(selection.Tenant))
	}
	return places
}

// describeStatistics names the statistics that an erasure leaves, with the statements that remove them.
func describeStatistics(s erasure.Statistics) (places []string) {
	if len(s.Foreign) > 0 {
		places = append(places, "sample values in pg_stats; after the erasure, run as the tables' owner: ANALYZE "+
			strings.Join(s.Foreign, ", "))
	}
	if len(s.Empty) > 0 {
		var tables []string
		for _, name := range s.Empty {
			tables = append(tables, catalog.Literal(name)+"::regclass")
		}
		places = append(places, "sample values in pg_stats of tables that are empty now, until ANALYZE finds rows "+
			"there; or run as a superuser: DELETE FROM pg_statistic WHERE starelid IN ("+strings.Join(tables, ", ")+")")
	}
	return places
}

// describeInstallation names another installation, with the command that erases the same events there.
func describeInstallation(other erasure.Installation, s erasure.Selection) string {
	reads := "reads the same outbox and can still send these events"
	if other.Unknown {
		reads = "may read the same outbox (its list of outboxes can't be read) and could then still send these events"
	}
	command := "cdc-relay erase"
	for _, flag := range [][2]string{
		{"event", s.Event},
		{"aggregate-id", s.Aggregate},
		{"tenant", s.Tenant},
		{"aggregate-type", s.AggregateType},
		{"outbox", s.Outbox},
	} {
		if flag[1] != "" {
			command += " --" + flag[0] + " " + terminal.Quote(flag[1])
		}
	}
	if s.AllTenants {
		command += " --all-tenants"
	}
	return fmt.Sprintf("the installation in schema %s, which %s; run with its config: %s --allow-empty",
		other.Schema, reads, command)
}

// EraseInboundCommand returns the command that erases the inbound events of a partner's tenant.
func EraseInboundCommand(partner, tenant string) string {
	return "cdc-relay erase --tenant " + terminal.Quote(tenant) + " --partner " + terminal.Quote(partner)
}
