package records

import (
	"context"
	"errors"
	"time"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/lib/throttle"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
)

// Retention says how long rows are kept.
type Retention struct {
	Database    postgres.Database
	Schema      string          // of the relay's own tables
	Slots       []string        // the slots that carry the outboxes
	Outboxes    outboxtable.Set // each with the retention of its settled rows
	DeliveryLog time.Duration   // also applies to ended dead letters, and to messages
	Messages    bool            // Logical messages are stored.
	Part        int64           // bytes of an outbox that one statement reads; 0 for the default
	Log         zerolog.Logger
}

// Trimmer deletes expired records. It is not safe for concurrent use.
type Trimmer struct {
	o    Retention
	sql  postgres.Expander
	ring Ring

	// Each throttle limits the scans of one kind of table. Scans are needed because no index has exactly the expired rows.
	// Such an index would slow down deliveries, and a block range index matches every range whose space was reused.
	segments, parent, late, messages, lasting, unmatched, targets throttle.Scans
}

// NewTrimmer returns a Trimmer.
func NewTrimmer(o Retention) *Trimmer {
	sql := postgres.NewExpander(o.Schema, logPlaceholders(o.Schema)...)
	return &Trimmer{o: o, sql: sql, ring: Ring{Schema: o.Schema, Retention: o.DeliveryLog}}
}

// Batch is how many rows a transaction deletes, so that none holds locks long.
const Batch = 5000

// TrimOthers deletes the expired records besides the delivery log.
func (c *Trimmer) TrimOthers(ctx context.Context) error {
	kept := c.o.DeliveryLog.Seconds()
	err := c.trimUnmatched(ctx, kept)
	if c.o.Messages {
		err = errors.Join(err, c.trimMessages(ctx, kept))
	}
	return errors.Join(err, c.trimTargets(ctx, kept), c.lasting.Do(func() error { return c.forgetRecords(ctx) }))
}
