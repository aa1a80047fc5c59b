package retention

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
)

// The clock table records which transactions had ended by a time. The command status uses the table to date an
// unprocessed row whose own time has no zone.

// forgottenAges returns the least and the greatest age from which unsettled rows count as old; 0 if none do.
func (c *Cleaner) forgottenAges() (least, greatest time.Duration) {
	for _, t := range c.o.Outboxes {
		if t.Marked && t.Forgotten > 0 {
			least, greatest = min(cmp.Or(least, t.Forgotten), t.Forgotten), max(greatest, t.Forgotten)
		}
	}
	return least, greatest
}

// ClockInterval is the precision of the clock table, which depends on the ages that matter.
func (c *Cleaner) ClockInterval() time.Duration {
	least, _ := c.forgottenAges()
	return min(max(least/10, time.Second), time.Minute)
}

// RecordTransactions adds a row to the clock table, and deletes rows of no more use.
func (c *Cleaner) RecordTransactions(ctx context.Context) error {
	_, greatest := c.forgottenAges()
	if greatest == 0 {
		return nil
	}
	if _, err := c.o.Database.Exec(ctx, c.sql(`INSERT INTO {schema}.clock (at, xid, system_id)
		SELECT now(), pg_snapshot_xmin(pg_current_snapshot())::text::bigint, `+identity.Current(c.o.Schema)+`
		WHERE NOT pg_is_in_recovery() ON CONFLICT DO NOTHING`)); err != nil {
		return fmt.Errorf("record transactions: %w", err)
	}
	return postgres.Exec(ctx, c.o.Database, "delete old records of transactions", c.sql(`DELETE FROM {schema}.clock
		WHERE at < (SELECT max(at) FROM {schema}.clock WHERE at <= now() - make_interval(secs => $1))
		AND at < now() - interval '1 day'`), greatest.Seconds())
}
