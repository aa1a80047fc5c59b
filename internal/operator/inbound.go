package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/lib/glob"
	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/inboxkey"
	"github.com/cdc-relay/cdc-relay/internal/store/listing"
)

// Inbound has the actions on the events of the inbox.
type Inbound struct{ *core }

// Partners returns the configured partners, with the values of their presets.
func (s *Inbound) Partners() (all []inbox.Partner) {
	for _, p := range s.o.Partners() {
		all = append(all, p.WithPreset())
	}
	return all
}

// List lists inbound events.
func (s *Inbound) List(ctx context.Context, f inbox.Filter, limit int) ([]inbox.Stored, error) {
	if err := s.checkInbound(ctx, f); err != nil {
		return nil, err
	}
	return s.manager().List(ctx, f, limit)
}

// Export is inbox.Manager.Export. A wrong filter yields its error before any event.
func (s *Inbound) Export(ctx context.Context, f inbox.Filter) iter.Seq2[inbox.Stored, error] {
	if err := s.checkInbound(ctx, f); err != nil {
		return func(yield func(inbox.Stored, error) bool) { yield(inbox.Stored{}, err) }
	}
	return s.manager().Export(ctx, f)
}

// Tallies counts inbound events.
func (s *Inbound) Tallies(ctx context.Context, f inbox.Filter) ([]inbox.Tally, error) {
	return s.o.Inbox.Tallies(ctx, f)
}

// Get returns an inbound event with its payload.
func (s *Inbound) Get(ctx context.Context, id string) (inbox.Stored, error) {
	return s.o.Inbox.Get(ctx, id)
}

// Remark is the text that explains the state of an inbound event.
type Remark struct{ Label, Text string }

// RemarkOn returns an event's last error under its right name. That column also has the reason of a finished event, and
// an applied event keeps the error of an earlier attempt there.
func RemarkOn(e inbox.Stored) Remark {
	switch {
	case e.Status != inbox.Processed:
		return Remark{"last error", e.LastError}
	case e.Outcome == string(inbox.Applied), e.Outcome == "":
		return Remark{}
	}
	return Remark{"reason", e.LastError}
}

// Preview counts what an action would change, and returns notes for the operator.
func (s *Inbound) Preview(
	ctx context.Context, a inbox.Action, f inbox.Filter,
) (p inbox.Preview, notes []string, err error) {
	if err := s.checkInbound(ctx, f); err != nil {
		return p, nil, err
	}
	f.Statuses = InboundStatuses(a, f)
	p, err = s.manager().Preview(ctx, a, f)
	unchanged := make(map[inbox.Status]int)
	for _, t := range p.Stays {
		unchanged[t.Status] += t.Count
	}
	return p, NoteUnchanged(unchanged), err
}

// manager returns the inbox's manager, which needs the current partners to find overtaken events.
func (s *Inbound) manager() *inbox.Manager { return s.o.Inbox.WithPartners(s.o.Partners()) }

// Overtaken describes the events of a retry whose entity has a later event that was applied.
type Overtaken struct {
	Count int
	IDs   []string // of the oldest hundred
	Note  string   // "" if there are none
}

// With returns the JSON result of a retry, which has its count under a name.
func (o Overtaken) With(name string, retried int) map[string]any {
	result := map[string]any{name: retried}
	if o.Count > 0 {
		result["overtaken"], result["overtaken_ids"] = o.Count, o.IDs
	}
	return result
}

// Overtaken finds the overtaken events of a retry. The retry leaves them out unless the filter includes them.
func (s *Inbound) Overtaken(ctx context.Context, f inbox.Filter) (o Overtaken, err error) {
	if err := s.checkInbound(ctx, f); err != nil {
		return o, err
	}
	f.Statuses = InboundStatuses(inbox.ReplayAction, f)
	o.Count, o.IDs, err = s.manager().ListOvertaken(ctx, f, 100)
	if o.Count == 0 {
		return Overtaken{}, err
	}
	const maxNamed = 5
	names := strings.Join(o.IDs[:min(o.Count, maxNamed)], ", ")
	if o.Count > maxNamed {
		names += fmt.Sprintf(" and %d more", o.Count-maxNamed)
	}
	verb := "left out"
	if f.IncludeOvertaken {
		verb = "overtaken"
	}
	o.Note = fmt.Sprintf("%d %s (%s): a newer event of the same entity was applied, and a retry can undo its effect",
		o.Count, verb, names)
	return o, err
}

// Retry retries inbound events that had no effect, and returns their number.
func (s *Inbound) Retry(ctx context.Context, actor string, f inbox.Filter) (int, error) {
	f.Statuses = InboundStatuses(inbox.ReplayAction, f)
	i := Intent{actor, "inbox.replay", "", f}
	return s.changeInbound(ctx, i, f, "retried", func(f inbox.Filter) (inbox.Change, error) {
		return s.manager().Replay(ctx, f, retryBatch(f))
	})
}

// readsPerRetry is about how many inbound events Postgres reads in the time in which it changes one.
const readsPerRetry = 100

// retryBatch returns the size of a retry's next batch. Each batch reads all later events to find the overtaken ones, so
// batches of one size would make the cost quadratic. They stay as short as their search, which can't see an event that
// is applied meanwhile.
func retryBatch(f inbox.Filter) int {
	if f.IncludeOvertaken || f.AfterSeq == 0 { // Before the first batch, the number of later events is unknown.
		return batchSize
	}
	return max(batchSize, int((f.UpToSeq-f.AfterSeq)/readsPerRetry))
}

// Discard marks inbound events so that they are never processed, and returns their number.
func (s *Inbound) Discard(ctx context.Context, actor string, f inbox.Filter) (int, error) {
	f.Statuses = InboundStatuses(inbox.DiscardAction, f)
	i := Intent{actor, "inbox.discard", "", f}
	return s.changeInbound(ctx, i, f, "discarded", func(f inbox.Filter) (inbox.Change, error) {
		return s.manager().Discard(ctx, f, cmp.Or(reasonOf(ctx), discardedByHand), batchSize)
	})
}

// changeInbound changes each matching event at most once, and only events that exist when the action begins.
func (s *Inbound) changeInbound(
	ctx context.Context, i Intent, f inbox.Filter, done string, change func(inbox.Filter) (inbox.Change, error),
) (int, error) {
	err := s.checkInbound(ctx, f)
	if err != nil {
		return 0, err
	}
	f.UpToSeq, err = s.o.Inbox.Latest(ctx)
	if err != nil {
		return 0, err
	}
	return s.auditBatches(ctx, i, done, func() (int, error) {
		changed, err := change(f)
		f.AfterSeq = changed.LastSeq
		return changed.Count, err
	})
}

// checkInbound checks a filter of inbound events.
func (s *Inbound) checkInbound(ctx context.Context, f inbox.Filter) error {
	for _, id := range f.IDs {
		if _, err := ParseInboundID(id); err != nil {
			return err
		}
	}
	if f.SkipOvertaken && f.IncludeOvertaken {
		return Invalidf("overtaken events can't be both skipped and included; give only one of the two")
	}
	if note := s.NoteOnKeys(f); note != "" {
		_ = warn(ctx, errors.New(note)) // The filter is valid, so a form accepts it too.
	}
	if err := s.checkFilter(f.Check(), f.Since, f.Until); err != nil || f.Partner == "" {
		return err
	}
	return s.checkPartner(ctx, f.Partner)
}

// NoteOnKeys says why a filter can't find an id or an entity of a partner with tenant_secrets; "" if it can.
func (s *Inbound) NoteOnKeys(f inbox.Filter) string {
	keys := slices.Concat(f.EventIDs, f.EntityKeys, []string{f.EventID, f.EntityKey})
	isPlain := func(key string) bool { return key != "" && !strings.Contains(key, "/") }
	if f.Tenant != "" || len(f.Tenants) > 0 || !slices.ContainsFunc(keys, isPlain) {
		return ""
	}
	for _, name := range s.partnersWithTenants() {
		if isSelected, _ := regexp.MatchString(listing.Regexp(f.Partner), name); isSelected {
			return "the ids and entities of partner " + name + " begin with the tenant, as in acme/17; " +
				"to find them without that, select a tenant too"
		}
	}
	return ""
}

// Sent is an inbound event that has a partner's id.
type Sent struct{ ID, Partner, Tenant string }

// WithEventID returns at most limit events to which a partner has given an id, whichever tenant they belong to.
func (s *Inbound) WithEventID(ctx context.Context, id string, limit int) ([]Sent, error) {
	const column = "i.partner_event_id"
	return postgres.Select(ctx, s.o.Pool, "look for an inbound event", pgx.RowToStructByPos[Sent],
		`SELECT i.id::text, coalesce(i.partner_name, ''), `+inboxkey.TenantSQL(column)+` FROM `+s.o.InboxTable.Sanitize()+
			` i WHERE `+column+` = ANY ($1::text[]) OR `+inboxkey.OfTenantSQL(column, `$1::text[]`)+` ORDER BY 2, 3 LIMIT $2`,
		inboxkey.EventID.Forms(id), limit)
}

// checkPartner refuses a pattern that matches neither a configured partner nor one that has sent events.
func (s *Inbound) checkPartner(ctx context.Context, pattern string) error {
	var names []string
	for _, p := range s.o.Partners() {
		names = append(names, p.Name)
	}
	matcher, err := glob.NewMatcher(parse.List(pattern))
	if err == nil && slices.ContainsFunc(names, matcher.Match) {
		return nil
	}
	found, err := s.o.Inbox.List(ctx, inbox.Filter{Partner: pattern}, 1)
	if err == nil && len(found) == 0 {
		err = Invalidf("no such partner: %q; there are %s%s",
			pattern, strings.Join(names, ", "), parse.DidYouMean(pattern, names))
	}
	return err
}
