// Package retention deletes rows that were kept long enough, in small batches: the delivery log, dead letters that
// have ended, and, if configured, settled outbox rows.
package retention

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/listing"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
)

// Options say how long rows are kept.
type Options struct {
	Database    postgres.Executor
	Schema      string          // of the relay's own tables
	Slots       []string        // the slots that carry the outboxes
	Outboxes    outboxtable.Set // each with the retention of its settled rows
	DeliveryLog time.Duration   // also applies to ended dead letters, and to messages
	Messages    bool            // Logical messages are stored.
	Part        int64           // bytes of an outbox that one statement reads; 0 for the default
	Log         zerolog.Logger
}

// Cleaner deletes expired rows. Trim is not safe for concurrent use.
type Cleaner struct {
	o       Options
	sql     postgres.Expander
	refused map[catalog.Name][]string // outbox rows that the next run skips

	// Each throttle limits the scans of one kind of table. Scans are needed because no index has exactly the expired rows.
	// Such an index would slow down deliveries, and a block range index matches every range whose space was reused.
	deliveries, letters, messages, outboxes, lasting, unmatched Throttle
}

// New returns a Cleaner.
func New(o Options) *Cleaner {
	return &Cleaner{o: o, sql: postgres.NewExpander(o.Schema), refused: make(map[catalog.Name][]string)}
}

// batch is how many rows a transaction deletes, so that none holds locks long.
const batch = 5000

// Trim deletes expired rows. Deliveries and dead letters beyond the slot's confirmed position stay, whatever their age:
// a restart needs them. So do deliveries beyond a held checkpoint, whose replay needs them. A table that fails doesn't
// stop the others.
func (c *Cleaner) Trim(ctx context.Context) error {
	kept := c.o.DeliveryLog.Seconds()
	letters := deadletter.Expiry{Schema: c.o.Schema, Kept: c.o.DeliveryLog, Slots: c.o.Slots}
	err := errors.Join(c.trimDeliveries(ctx, kept), c.trimUnmatched(ctx, kept),
		inBatches(&c.letters, func() (int64, error) { return letters.Delete(ctx, c.o.Database, batch) }))
	if c.o.Messages {
		err = errors.Join(err, c.trimMessages(ctx, kept))
	}
	return errors.Join(err, c.lasting.Do(func() error { return c.forgetRecords(ctx) }), c.trimOutboxes(ctx))
}

// deleteMessages deletes old messages. A message that was parked or dead stays as long as its row in dead_letters,
// whose retention begins at the delivery. Looking each message up in the delivery log would be too slow.
const deleteMessages = `DELETE FROM {schema}.messages WHERE ctid = ANY (ARRAY(SELECT m.ctid FROM {schema}.messages m
	WHERE m.created_at < now() - make_interval(secs => $1) AND NOT EXISTS (SELECT FROM {schema}.dead_letters l
		WHERE l.outbox_id = m.id AND coalesce(l.outbox, '') = m.outbox AND l.state = 'DELIVERED') LIMIT $2))`

func (c *Cleaner) trimMessages(ctx context.Context, kept float64) error {
	return inBatches(&c.messages, func() (int64, error) {
		tag, err := c.o.Database.Exec(ctx, c.sql(deleteMessages), kept, batch)
		return tag.RowsAffected(), postgres.Failed("delete expired messages", err)
	})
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

// trimDeliveries deletes old deliveries, and records in the table trimmed from which position on the log is complete. A
// replay from an earlier position would lack events.
//
// An outbox row stays unmarked if another destination has not got its event, or if only a replay has sent the event.
// The deliveries of such an event move to the table settled, so that a new slot doesn't send them again.
func (c *Cleaner) trimDeliveries(ctx context.Context, kept float64) error {
	held := c.sql(`(SELECT coalesce(min(h.lsn), 'FFFFFFFF/FFFFFFFF') FROM {schema}.checkpoints h
		JOIN pg_replication_slots r ON r.slot_name = h.held_slot
		WHERE h.name IS NOT NULL AND r.wal_status IS DISTINCT FROM 'lost')`)
	args := pgx.NamedArgs{"kept": kept, "slots": c.o.Slots, "batch": batch}
	from, oldest := c.sql(`{schema}.deliveries d`), ""
	scanning := c.deliveries.isDue()
	if !scanning {
		// Between two scans, only the beginning of the log is trimmed. Nearly all expired rows are there.
		end, err := postgres.Get[string](ctx, c.o.Database, "find the first unexpired delivery",
			c.sql(`SELECT coalesce((SELECT commit_lsn FROM {schema}.deliveries d`+listing.InIndexOrder+`
				WHERE least(d.delivered_at, `+outboxtable.CommittedAt("d")+`) >= now() - make_interval(secs => @kept)
					OR d.commit_lsn >= `+held+` ORDER BY commit_lsn LIMIT 1), 'FFFFFFFF/FFFFFFFF')::text`), args)
		if err != nil {
			return err
		}
		args["end"] = end
		from, oldest = from+listing.InIndexOrder, ` AND d.commit_lsn < @end::text::pg_lsn ORDER BY d.commit_lsn`
	}
	statement := c.sql(`WITH expired AS (SELECT d.tableoid, d.ctid FROM ` + from + `
				WHERE d.delivered_at < now() - make_interval(secs => @kept)
				AND (NOT d.system_id = ANY (` + identity.Same(c.o.Schema) + `)
					OR d.commit_lsn < ` + sharding.ConfirmedLSN("@slots") + ` AND d.commit_lsn < ` + held + `)` + oldest + `
				LIMIT @batch),
		gone AS (DELETE FROM {schema}.deliveries t
			WHERE t.ctid = ANY (ARRAY(SELECT ctid FROM expired)) AND (t.tableoid, t.ctid) IN (TABLE expired)
			RETURNING t.commit_lsn, t.delivered_at, t.replay_id, t.system_id, t.outbox, t.outbox_id, t.destination,
				t.destination_id, t.stamp, ` + outboxtable.CommittedAt("t") + ` AS committed_at),
		noted AS (
			INSERT INTO {schema}.trimmed AS n (what, lsn, at, system_id)
			SELECT 'deliveries' || CASE WHEN system_id > 1 THEN '/' || system_id ELSE '' END, max(commit_lsn) + 1,
			max(delivered_at), system_id
			FROM gone WHERE replay_id IS NULL GROUP BY system_id
			ON CONFLICT (what) DO UPDATE SET lsn = greatest(n.lsn, excluded.lsn), at = greatest(n.at, excluded.at)),
		kept AS (
			INSERT INTO {schema}.settled (outbox, outbox_id, destination, destination_id, state, settled_at, stamp,
				committed_at)
			SELECT g.outbox, g.outbox_id, g.destination, g.destination_id, 'DELIVERED', g.delivered_at, g.stamp,
				g.committed_at FROM gone g
			WHERE ` + outboxtable.SentAsMissing(c.o.Schema, "g") + ` OR EXISTS (SELECT FROM {schema}.dead_letters l
				WHERE l.outbox_id = g.outbox_id AND l.outbox IS NOT DISTINCT FROM g.outbox AND l.state <> 'DELIVERED')
			OR EXISTS (SELECT FROM {schema}.settled s
				WHERE s.outbox_id = g.outbox_id AND s.outbox IS NOT DISTINCT FROM g.outbox AND s.state <> 'DELIVERED'))
		SELECT count(*) FROM gone`)
	for {
		began := time.Now()
		n, err := postgres.Get[int](ctx, c.o.Database, "trim the delivery log", statement, args)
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

// inBatches repeats a deletion until its batch is not full. Only the last statement, which reads the whole table,
// counts for the throttle. Otherwise many deletions would postpone the next run, which would have even more to delete.
func inBatches(scans *Throttle, deleteBatch func() (int64, error)) error {
	for scans.isDue() {
		began := time.Now()
		deleted, err := deleteBatch()
		if err != nil {
			return err
		}
		if deleted < batch {
			scans.record(time.Since(began))
			break
		}
	}
	return nil
}
