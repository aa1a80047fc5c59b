// Package retention removes rows that were kept long enough: the delivery log by rotation, and in small batches dead
// letters that have ended and, if configured, settled outbox rows.
package retention

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/throttle"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/store/records"
)

// Options say how long rows are kept.
type Options = records.Retention

// Cleaner deletes expired rows. Trim is not safe for concurrent use.
type Cleaner struct {
	o       Options
	sql     postgres.Expander
	records *records.Trimmer
	refused map[catalog.Name][]string // outbox rows that the next run skips

	letters, outboxes throttle.Scans
}

// New returns a Cleaner.
func New(o Options) *Cleaner {
	return &Cleaner{
		o: o, sql: postgres.NewExpander(o.Schema), records: records.NewTrimmer(o),
		refused: make(map[catalog.Name][]string),
	}
}

// Interval returns how often Trim should run while events are delivered.
func (c *Cleaner) Interval() time.Duration { return c.records.Interval() }

// Trim deletes expired rows. Deliveries and dead letters beyond the slot's confirmed position stay, whatever their age:
// a restart needs them. So do deliveries beyond a held checkpoint, and the rows of an open replay. A table that fails
// doesn't stop the others.
func (c *Cleaner) Trim(ctx context.Context) error {
	letters := deadletter.Expiry{Schema: c.o.Schema, Kept: c.o.DeliveryLog, Slots: c.o.Slots}
	return errors.Join(c.records.TrimLog(ctx),
		c.letters.InBatches(records.Batch, func() (int64, error) { return letters.Delete(ctx, c.o.Database, records.Batch) }),
		c.records.TrimOthers(ctx), c.trimOutboxes(ctx))
}

func (c *Cleaner) trimOutboxes(ctx context.Context) error {
	if !slices.ContainsFunc(c.o.Outboxes, func(t outboxtable.Table) bool { return t.Retention > 0 }) {
		return nil
	}
	err := c.outboxes.Do(func() error { return c.deleteSettled(ctx) })
	if err != nil {
		c.outboxes = throttle.Scans{} // The next run tries again.
	}
	return err
}
