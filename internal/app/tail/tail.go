// Package tail shows events as they are committed, for cdc-relay tail and cdc-relay inbox tail. It reads a temporary
// replication slot of its own, and records nothing.
package tail

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
)

// Options select outbox events, and say how they are shown.
type Options struct {
	Match        match.Rules
	AggregateIDs []string // shows only these aggregates' events; nil for all
	Destinations []string // shows only events that match one of these; empty for all

	Forward   string                // URL that receives signed copies; "" for none
	Secret    string                // signs the copies
	Each      func(Event) error     // called for each event, in commit order
	Idle      func() error          // called when no other event is queued
	Listening func()                // called once new commits will be shown
	Warn      func(texts ...string) // reports rows that change after their insert, and skipped tables; may be nil
}

// Event is an event of the outbox, with the destinations that match it.
type Event struct {
	CommittedAt time.Time `json:"committed_at"`
	DeliverAt   time.Time `json:"deliver_at,omitzero"` // set for a delayed event
	// set for named outboxes; includes the table of a pattern
	Outbox        string            `json:"outbox,omitempty"`
	ID            string            `json:"id"`
	EventType     string            `json:"event_type,omitempty"`
	AggregateType string            `json:"aggregate_type,omitempty"`
	AggregateID   string            `json:"aggregate_id,omitempty"`
	Tenant        string            `json:"tenant,omitempty"`
	Bytes         int               `json:"bytes"`
	LSN           string            `json:"lsn"`
	Destinations  []string          `json:"destinations"`     // static ones that match
	Others        map[string]string `json:"others,omitempty"` // static ones, with the reason why they don't match
	Defect        string            `json:"defect,omitempty"` // why it can't be sent
	Payload       string            `json:"payload,omitempty"`
	Forwarded     string            `json:"forwarded,omitempty"` // the response to the copy
}

// Outbox shows events until ctx ends.
func Outbox(ctx context.Context, cfg config.Config, o Options) error {
	t, err := newOutboxTail(&cfg, o)
	if err != nil {
		return err
	}
	return connect(ctx, &cfg, o.Forward != "", func(db wiring.Database) error {
		t.updates = updateCheck{pool: db.Pool, outboxes: wiring.Outboxes(&cfg), warn: o.Warn}
		err := provision.CheckOutbox(ctx, db.Pool, wiring.ProvisionAll(&cfg, db.Shard.Of))
		if err == nil {
			return t.runInstalled(ctx, db)
		}
		if !errors.Is(err, provision.ErrUnpublished) {
			return provision.ExplainConnect(err)
		}
		// There is no relay yet.
		tables, err := wiring.Outboxes(&cfg).Find(ctx, db.Pool)
		if err != nil {
			return err
		}
		var published []string
		for _, table := range tables {
			// Without outbox.table that name is a placeholder.
			if cfg.Outbox.Table != "" || table.Name != cfg.OutboxName() {
				published = append(published, table.Name.Sanitize())
			}
		}
		return withPublication(ctx, db.Pool, published, func(publication string) error { return t.run(ctx, publication) })
	})
}

type outboxTail struct {
	Options
	cfg     *config.Config
	match   *match.Matcher
	routers []*match.Matcher // of the static destinations
	copies  sender.Sender    // nil if nothing is forwarded
	updates updateCheck
}

func newOutboxTail(cfg *config.Config, o Options) (t *outboxTail, err error) {
	for _, name := range o.Destinations {
		if names := cfg.DestinationNames(); !slices.Contains(names, name) {
			return nil, hint.Wrap(fmt.Errorf("destination %s is not in the config", name),
				"name one of "+strings.Join(names, ", "))
		}
	}
	t = &outboxTail{Options: o, cfg: cfg, routers: make([]*match.Matcher, len(cfg.Destinations))}
	for i := range cfg.Destinations {
		if t.routers[i], err = match.New(cfg.Destinations[i].Wants()); err != nil {
			return nil, err
		}
	}
	if t.match, err = match.New(o.Match); err != nil {
		return nil, err
	}
	if o.Forward != "" {
		d := config.Destination{Name: "tail", URL: o.Forward, Secrets: []string{o.Secret}, AllowPrivateNetworks: true}
		d.ApplyDefaults()
		destinations := wiring.Destinations{Config: cfg}
		t.copies, err = destinations.Sender(&d)
	}
	return t, err
}

// runInstalled reads the relay's publication, and a temporary one for outboxes that the relay hasn't published yet.
func (t *outboxTail) runInstalled(ctx context.Context, db wiring.Database) error {
	added, err := provision.UnpublishedOutboxes(ctx, db.Pool, wiring.ProvisionAll(t.cfg, db.Shard.Of))
	if err != nil {
		return err
	}
	if len(added) == 0 {
		return t.run(ctx, t.cfg.Slot.Publication)
	}
	var tables []string
	outboxes := wiring.Outboxes(t.cfg)
	for _, name := range added {
		if table, found := outboxes.Of(name); found {
			tables = append(tables, table.Name.Sanitize())
		}
	}
	published := false
	err = withPublication(ctx, db.Pool, tables, func(temporary string) error {
		published = true
		return t.run(ctx, temporary, t.cfg.Slot.Publication)
	})
	if published || ctx.Err() != nil {
		return err
	}
	// A role that may not publish can still watch the other outboxes.
	if t.Warn != nil {
		t.Warn("warning: new outbox tables are not shown: "+hint.Text(err), "hint: run cdc-relay init as their owner")
	}
	return t.run(ctx, t.cfg.Slot.Publication)
}

func (t *outboxTail) run(ctx context.Context, publication string, additional ...string) error {
	s := stream{
		cfg: t.cfg, publication: publication, additional: additional, sources: wiring.Sources(t.cfg, nil),
		pool: t.updates.pool, listening: t.Listening,
	}
	return s.read(ctx, func(ctx context.Context, e *outbox.Event, waiting int) error {
		if shown := t.describe(e); t.isWanted(e, shown.Destinations) {
			if t.copies != nil {
				shown.Forwarded = forward(ctx, t.copies, e)
			}
			if err := t.Each(shown); err != nil {
				return err
			}
			t.updates.compare(ctx, e)
		}
		if waiting > 0 {
			return nil
		}
		return t.Idle()
	})
}

// isWanted reports whether an event passes the filters. matching has the destinations that match it.
func (t *outboxTail) isWanted(e *outbox.Event, matching []string) bool {
	isOfAggregate := len(t.AggregateIDs) == 0 ||
		slices.ContainsFunc(t.AggregateIDs, func(typed string) bool { return deadletter.SameEvent(e.AggregateID, typed) })
	if e.Origin == outbox.FromInbox || t.match.Why(e) != "" || !isOfAggregate {
		return false
	}
	return len(t.Destinations) == 0 || slices.ContainsFunc(matching,
		func(name string) bool { return slices.Contains(t.Destinations, name) })
}

func (t *outboxTail) describe(e *outbox.Event) Event {
	shown := Event{
		CommittedAt: e.CommitTime, Outbox: e.Outbox, ID: e.ID, EventType: e.EventType, AggregateType: e.AggregateType,
		AggregateID: e.AggregateID, Tenant: e.Tenant, Bytes: len(e.Payload), LSN: e.Position.String(), Defect: e.Defect,
		Payload: string(e.Payload), Destinations: []string{}, Others: make(map[string]string), DeliverAt: e.DeliverAt,
	}
	for i, router := range t.routers {
		name := t.cfg.Destinations[i].Name
		if reason := router.Why(e); reason == "" {
			shown.Destinations = append(shown.Destinations, name)
		} else {
			shown.Others[name] = reason
		}
	}
	return shown
}

// forward sends a copy, and describes the response.
func forward(ctx context.Context, copies sender.Sender, e *outbox.Event) string {
	result, err := copies.Send(ctx, sender.Round{Event: e, First: 1, Attempts: 1})
	switch {
	case err != nil:
		return err.Error()
	case result.Defect != "":
		return result.Defect
	}
	attempt := result.Attempts[len(result.Attempts)-1]
	if attempt.Error != "" {
		return attempt.Error
	}
	return responseText(attempt.Status, attempt.Duration)
}

func responseText(status int, took time.Duration) string {
	return fmt.Sprintf("%d in %s", status, took.Round(100*time.Microsecond))
}

// connect is wiring.Connect. A tail that forwards events refuses the database of another installation.
func connect(ctx context.Context, cfg *config.Config, forwards bool, use func(wiring.Database) error) error {
	return wiring.Connect(ctx, cfg, func(db wiring.Database) error {
		if forwards {
			if err := provision.CheckName(ctx, db.Pool, wiring.Provision(cfg, db.Shard)); err != nil {
				return err
			}
		}
		return use(db)
	})
}
