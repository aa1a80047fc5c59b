package replication

import (
	"context"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/decoder"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/sharding"
)

// Options configure a Stream.
type Options struct {
	Config      *postgres.Connector // of a direct connection, not through a pooler
	Database    postgres.Executor   // ordinary connections to the same server, for snapshots
	Slot        string
	Publication string
	Window      Window
	Events      chan<- *outbox.Event // closed by Run when it reads no more
	Relay       Relay
	Backlog     Backlog
	// Destinations are the dynamic ones; nil for none.
	Destinations Destinations
	// Shard is the part of the aggregates whose events are emitted.
	Shard sharding.Shard
	// Until is where the stream ends: later commits belong to another stream. 0 for no end.
	Until outbox.LSN
	// RecreateSlot enables recreating a lost slot. Without it, the loss ends the stream.
	RecreateSlot bool
	Log          zerolog.Logger
}

// Window bounds the events in flight. Reading stops while either bound is reached.
type Window struct {
	Events int
	Bytes  int
}

// Relay is the interface through which a Stream calls its owner. Run calls the methods one at a time. If one fails,
// the connection ends and Run connects again.
type Relay interface {
	// Sources returns what events are made of, with the present object identifiers of the tables. It is called first on
	// each connection. ErrSlotLost in its error means that the slot has become useless.
	Sources(ctx context.Context) (decoder.Sources, error)
	// Filtered reports whether the publication has a row filter for the Shard. It is called on each connection if the
	// Shard is not the whole.
	Filtered(ctx context.Context) (bool, error)
	// Confirmed returns the confirmed position of the slot. It is called on each connection when streaming has begun.
	Confirmed(ctx context.Context) (outbox.LSN, error)
	// LastCutover returns the position before which events belong to earlier shards, which have settled them. It is
	// called on each connection when streaming has begun.
	LastCutover(ctx context.Context) (outbox.LSN, error)
	// StreamStarts is called on each connection after Confirmed and before the first message is read.
	StreamStarts(ctx context.Context) error
	// Arrived is called before the first event of each named outbox on a connection: its table may have been added to
	// the publication since, and its events from before that have to be sent first.
	Arrived(ctx context.Context, e *outbox.Event) error
	// Readable returns an error if the outbox lacks, at present, a column that events are made of.
	Readable(ctx context.Context) error
	// Stuck is called when connections keep ending within one transaction.
	Stuck(s Stuck)
	// RecreateSlot creates a lost slot again. Nothing is in flight when it is called.
	RecreateSlot(ctx context.Context, reason error) error
}

// Backlog has the events that a new slot's stream lacks. They count as one transaction before all of the stream's.
type Backlog interface {
	// Open is called on each connection, before Relay.StreamStarts. The backlog is then read from its start, unless it
	// was finished.
	Open(ctx context.Context) error
	// Next returns the next events, none at the end.
	Next(ctx context.Context, limit, bytes int) ([]*outbox.Event, error)
	Position() outbox.LSN
	// MarkUnpublished records that the stream lacks rows, because the publication did not exist at the slot's position.
	MarkUnpublished(ctx context.Context) error
}

// Destinations stores the changes of dynamic destinations that the stream has.
type Destinations interface {
	// Base returns the destinations that existed at the slot's position.
	Base(ctx context.Context) (*outbox.DestinationUpdate, error)
	// Keep stores changes and then settles their position: the slot is not confirmed past it before. It doesn't wait.
	Keep(at outbox.Position, changes []outbox.DestinationChange)
	// Of returns the changes that a committed transaction has made.
	Of(ctx context.Context, xid uint32) ([]outbox.DestinationChange, error)
}
