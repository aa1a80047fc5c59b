// Package operator has the actions of operators: one set of functions behind the command line, the JSON API and the
// admin page.
//
//	command line ─┐
//	JSON API ─────┼─► Service ─► dead letters, replays, checkpoints, inbox, destinations
//	admin page ───┘        └───► audit log: each action before it begins, and its outcome
//
// Everything goes through the database, so that every process shows the same data, and the streaming process carries
// out requests that another process has received. The package starts no goroutine.
package operator

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/deliverylog"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
	"github.com/cdc-relay/cdc-relay/internal/store/erasure"
	"github.com/cdc-relay/cdc-relay/internal/store/eventsearch"
	"github.com/cdc-relay/cdc-relay/internal/store/idempotency"
	"github.com/cdc-relay/cdc-relay/internal/store/inboxtenant"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/store/replay"
	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
	"github.com/cdc-relay/cdc-relay/internal/store/statistics"
)

// Options configure a Service.
type Options struct {
	status.Options
	Outboxes        outboxtable.Set
	ReadsMessages   bool // An outbox has a message prefix.
	DeliveryLog     bool
	Contract        func() Contract
	Partners        func() []inbox.Partner
	InboxURL        func() string // inbox.public_url
	Tenants         inboxtenant.Store
	InboxTable      pgx.Identifier
	Letters         *deadletter.Store
	Erasures        *erasure.Store
	Replays         *replay.Store
	reconcile.Parts                      // of any shard
	Definitions     func() []Destination // returns the static destinations
	InboxQueue      *Destination         // nil without a queue
	Transforms      func() []string      // returns those of the static destinations
	Rows            *destination.Store
	CheckRow        func(destination.Row) error             // validates a dynamic destination
	Formats         func(destination.Row) signature.Formats // see Destinations.Formats
	// Rules returns which events a destination receives.
	Rules func(ctx context.Context, name string) (match.Rules, error)
	// Try sends a sample event to a destination. Preview returns the request that an event would cause.
	Try     func(ctx context.Context, name string, s SampleEvent) (Exchange, error)
	Preview func(ctx context.Context, name, event string) (Exchange, error)
	NewID   func() string
	Now     func() time.Time
}

// Service has the actions by their subjects. It is safe for concurrent use.
type Service struct {
	*core
	*status.Reader
	Letters      *Letters
	Events       *Events
	Destinations *Destinations
	Replays      *Replays
	Checkpoints  *Checkpoints
	Inbound      *Inbound
	Receipts     *Receipts

	InboundTenants *InboundTenants
}

// core has what the subjects share: the stores, the audit log, and the lookup of destinations.
type core struct {
	o          Options
	status     *status.Reader
	statistics *statistics.Store
	log        *deliverylog.Log
}

// New returns a Service.
func New(o Options) *Service {
	schema := o.Provision.Schema
	c := &core{
		o: o, status: status.New(o.Options), statistics: statistics.NewStore(o.Pool, schema, o.Now),
		log: deliverylog.New(deliverylog.Options{
			Database: o.Pool, Schema: schema, Letters: o.Letters, Replays: o.Replays, Now: o.Now,
		}),
	}
	events := &Events{c, eventsearch.New(eventsearch.Options{Database: o.Pool, Schema: schema, Outboxes: o.Outboxes})}
	letters := &Letters{c, events}
	return &Service{
		core: c, Reader: c.status, Letters: letters, Events: events, Destinations: &Destinations{c, letters},
		Replays: &Replays{c, events}, Checkpoints: &Checkpoints{c}, Inbound: &Inbound{c},
		InboundTenants: &InboundTenants{c}, Receipts: newReceipts(c),
	}
}

// Statistics returns the store of the attempts at destinations.
func (s *Service) Statistics() *statistics.Store { return s.statistics }

// HasInbox reports whether the inbox is enabled.
func (s *Service) HasInbox() bool { return s.o.HasInbox }

// Relays reports whether the config has destinations.
func (s *Service) Relays() bool { return s.o.Relay }

// StaticNames returns the names of the static destinations.
func (s *Service) StaticNames() []string { return s.o.Static() }

// HasDynamic reports whether dynamic destinations are enabled.
func (s *Service) HasDynamic() bool { return s.o.Dynamic }

// Streaming reports whether a relay streams the slot. It returns true if the check fails.
func (s *core) Streaming(ctx context.Context) bool {
	active, err := provision.SlotActive(ctx, s.o.Pool, s.o.Provision)
	return err != nil || active || slotstate.IsStreamed(ctx, s.o.Pool, s.o.Provision.Schema, s.o.Provision.Slot())
}

// SessionKey returns the random key with which all processes sign admin sessions and entity tags. The first call
// creates it.
func (s *core) SessionKey(ctx context.Context) (key []byte, err error) {
	const operation = "read the session key"
	query := s.o.Provision.Expand(`SELECT (SELECT key FROM {schema}.session_key)`)
	key, err = postgres.Get[[]byte](ctx, s.o.Pool, operation, query)
	if err != nil || key != nil {
		return key, err
	}
	_, err = s.o.Pool.Exec(ctx, s.o.Provision.Expand(`INSERT INTO {schema}.session_key (key) VALUES ($1)
		ON CONFLICT DO NOTHING`), []byte(rand.Text()+rand.Text()))
	if err != nil {
		return nil, fmt.Errorf("create the session key: %w", err)
	}
	return postgres.Get[[]byte](ctx, s.o.Pool, operation, query)
}

// IdempotencyKeys returns the store of the requests that act only once.
func (s *Service) IdempotencyKeys() idempotency.Store {
	return idempotency.Store{DB: s.o.Pool, Schema: s.o.Provision.Schema}
}

var (
	// ErrUnknownEvent is returned for an event that the outbox table does not contain.
	ErrUnknownEvent = errors.New("no such event")
	// ErrUnknownDestination is returned for a name that is neither a static nor a dynamic destination.
	ErrUnknownDestination = errors.New("no such destination")
	// ErrNoDynamic is returned by actions on dynamic destinations if they are disabled.
	ErrNoDynamic = errors.New("dynamic destinations are disabled: destinations_table.enabled is false")
	// ErrStatic is returned by actions that cannot change a static destination.
	ErrStatic = errors.New("the destination is defined in the config: change it there")
)

func unknownDestination(name string) error { return fmt.Errorf("%w: %q", ErrUnknownDestination, name) }
