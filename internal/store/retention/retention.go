// Package retention deletes rows that were kept long enough, in small batches: the delivery log, dead letters that
// have ended, and, if configured, settled outbox rows.
package retention

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
	"github.com/cdc-relay/cdc-relay/internal/store/listing"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
)

// Options say how long rows are kept.
type Options struct {
	Database    postgres.Executor
	Schema      string          // It has the relay's own tables.
	Slots       []string        // These slots carry the outboxes.
	Outboxes    outboxtable.Set // Each has the retention of its settled rows.
	DeliveryLog time.Duration   // It also applies to ended dead letters, and to messages.
	Messages    bool            // Logical messages are stored.
	Part        int64           // One statement reads so many bytes of an outbox; 0 means the default.
	Log         zerolog.Logger
}

// Cleaner deletes expired rows. Trim is not safe for concurrent use.
type Cleaner struct {
	o       Options
	refused map[catalog.Name][]string // The next run skips these outbox rows.

	// Each of these limits the scans of one kind of table. No index has exactly the expired rows: it would slow down
	// deliveries, and a block range index matches every range whose space was reused.
	deliveries, letters, messages, outboxes, lasting, unmatched Throttle
}

// New returns a Cleaner.
func New(o Options) *Cleaner {
	return &Cleaner{o: o, refused: make(map[catalog.Name][]string)}
}

// name returns the quoted name of one of the relay's own tables.
func (c *Cleaner) name(table string) string { return pgx.Identifier{c.o.Schema, table}.Sanitize() }

// batch is how many rows a transaction deletes, so that none holds locks long.
const batch = 5000

// Trim deletes expired rows. Deliveries and dead letters beyond the slot's confirmed position stay, whatever their age:
// a restart needs them. So do deliveries beyond a held checkpoint, whose replay needs them. A table that fails doesn't
// stop the others.
func (c *Cleaner) Trim(ctx context.Context) error {
	kept := c.o.DeliveryLog.Seconds()
	ended := `o.state IN ('DELIVERED', 'DISCARDED') AND o.updated_at < now() - make_interval(secs => $1)
		AND (o.commit_lsn < ` + sharding.ConfirmedLSN("$2") + ` OR o.system_id <> ALL (` + identity.Same(c.o.Schema) + `))`
	err := errors.Join(c.trimDeliveries(ctx, kept), c.trimUnmatched(ctx, kept),
		c.delete(ctx, &c.letters, c.name("dead_letters"), ended, kept, c.o.Slots))
	if c.o.Messages {
		err = errors.Join(err, c.trimMessages(ctx, kept))
	}
	return errors.Join(err, c.lasting.Do(func() error { return c.forgetRecords(ctx) }), c.trimOutboxes(ctx))
}

// trimMessages deletes old messages. One that was parked or dead stays as long as its row in dead_letters, which
// expires from the delivery. Looking each message up in the delivery log would be too slow.
func (c *Cleaner) trimMessages(ctx context.Context, kept float64) error {
	return c.delete(ctx, &c.messages, c.name("messages"), `o.created_at < now() - make_interval(secs => $1)
		AND NOT EXISTS (SELECT FROM `+c.name("dead_letters")+` l
			WHERE l.outbox_id = o.id AND coalesce(l.outbox, '') = o.outbox AND l.state = 'DELIVERED')`, kept)
}

func (c *Cleaner) trimOutboxes(ctx context.Context) error {
	if !slices.ContainsFunc(c.o.Outboxes, func(t outboxtable.Table) bool { return t.Retention > 0 }) {
		return nil
	}
	err := c.outboxes.Do(func() error { return c.deleteSettled(ctx) })
	if err != nil {
		c.outboxes = Throttle{} // The next run tries again.
	}
	return err
}

// trimDeliveries deletes old deliveries, and records in the table trimmed from where on the log is whole: a replay from
// before that would lack events. Deliveries of events whose rows stay unmarked, as another destination has not got
// them or only a replay has sent them, go to the table settled, so that a new slot doesn't send them again.
func (c *Cleaner) trimDeliveries(ctx context.Context, kept float64) error {
	deliveries, settled := c.name("deliveries"), c.name("settled")
	held := `(SELECT coalesce(min(h.lsn), 'FFFFFFFF/FFFFFFFF') FROM ` + c.name("checkpoints") + ` h
		JOIN pg_replication_slots r ON r.slot_name = h.held_slot
		WHERE h.name IS NOT NULL AND r.wal_status IS DISTINCT FROM 'lost')`
	args := pgx.NamedArgs{"kept": kept, "slots": c.o.Slots, "batch": batch}
	from, oldest := deliveries+" d", ""
	scanning := c.deliveries.isDue()
	if !scanning {
		// Between two scans, only the beginning of the log is trimmed. Nearly all expired rows are there.
		end, err := postgres.Get[string](ctx, c.o.Database, "find the first unexpired delivery",
			`SELECT coalesce((SELECT commit_lsn FROM `+deliveries+` d`+listing.InIndexOrder+`
				WHERE least(d.delivered_at, `+outboxtable.CommittedAt("d")+`) >= now() - make_interval(secs => @kept)
					OR d.commit_lsn >= `+held+` ORDER BY commit_lsn LIMIT 1), 'FFFFFFFF/FFFFFFFF')::text`, args)
		if err != nil {
			return err
		}
		args["end"] = end
		from, oldest = from+listing.InIndexOrder, ` AND d.commit_lsn < @end::text::pg_lsn ORDER BY d.commit_lsn`
	}
	statement := `WITH expired AS (SELECT d.tableoid, d.ctid FROM ` + from + `
				WHERE d.delivered_at < now() - make_interval(secs => @kept)
				AND (NOT d.system_id = ANY (` + identity.Same(c.o.Schema) + `)
					OR d.commit_lsn < ` + sharding.ConfirmedLSN("@slots") + ` AND d.commit_lsn < ` + held + `)` + oldest + `
				LIMIT @batch),
		gone AS (DELETE FROM ` + deliveries + ` t
			WHERE t.ctid = ANY (ARRAY(SELECT ctid FROM expired)) AND (t.tableoid, t.ctid) IN (TABLE expired)
			RETURNING t.commit_lsn, t.delivered_at, t.replay_id, t.system_id, t.outbox, t.outbox_id, t.destination,
				t.destination_id, t.stamp, ` + outboxtable.CommittedAt("t") + ` AS committed_at),
		noted AS (
			INSERT INTO ` + c.name("trimmed") + ` AS n (what, lsn, at, system_id)
			SELECT 'deliveries' || CASE WHEN system_id > 1 THEN '/' || system_id ELSE '' END, max(commit_lsn) + 1,
			max(delivered_at), system_id
			FROM gone WHERE replay_id IS NULL GROUP BY system_id
			ON CONFLICT (what) DO UPDATE SET lsn = greatest(n.lsn, excluded.lsn), at = greatest(n.at, excluded.at)),
		kept AS (
			INSERT INTO ` + settled + ` (outbox, outbox_id, destination, destination_id, state, settled_at, stamp,
				committed_at)
			SELECT g.outbox, g.outbox_id, g.destination, g.destination_id, 'DELIVERED', g.delivered_at, g.stamp,
				g.committed_at FROM gone g
			WHERE ` + outboxtable.SentAsMissing(c.o.Schema, "g") + ` OR EXISTS (SELECT FROM ` + c.name("dead_letters") + ` l
				WHERE l.outbox_id = g.outbox_id AND l.outbox IS NOT DISTINCT FROM g.outbox AND l.state <> 'DELIVERED')
			OR EXISTS (SELECT FROM ` + settled + ` s
				WHERE s.outbox_id = g.outbox_id AND s.outbox IS NOT DISTINCT FROM g.outbox AND s.state <> 'DELIVERED'))
		SELECT count(*) FROM gone`
	for {
		began := time.Now()
		n, err := postgres.Get[int](ctx, c.o.Database, "trim "+deliveries, statement, args)
		if err != nil {
			return err
		}
		if n < batch {
			if scanning {
				c.deliveries.record(time.Since(began))
			}
			return nil
		}
	}
}

// delete deletes the rows o of a condition, a batch at a time. Only the last statement, which reads the whole table,
// counts for the throttle. Otherwise many deletions would postpone the next run, which would have even more to delete.
func (c *Cleaner) delete(ctx context.Context, scans *Throttle, table, condition string, args ...any) error {
	statement := fmt.Sprintf(`DELETE FROM %[1]s t WHERE (t.tableoid, t.ctid) IN (
		SELECT o.tableoid, o.ctid FROM %[1]s o WHERE %[2]s LIMIT %[3]d)`, table, condition, batch)
	for scans.isDue() {
		began := time.Now()
		tag, err := c.o.Database.Exec(ctx, statement, args...)
		if err != nil {
			return fmt.Errorf("trim %s: %w", table, err)
		}
		if tag.RowsAffected() < batch {
			scans.record(time.Since(began))
			break
		}
	}
	return nil
}
