package retention

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
	"github.com/cdc-relay/cdc-relay/internal/sharding"
)

// CountForgotten counts rows that are unsettled, older than outbox.forgotten_age, and neither in the dead letters,
// nor replayed, nor still to come: the slot has passed them.
func (c *Cleaner) CountForgotten(ctx context.Context) (int64, error) { return c.count(ctx, nil) }

// count counts the unsettled rows that are older than their outbox' forgotten_age, or from before a horizon.
func (c *Cleaner) count(ctx context.Context, before *horizon) (all int64, err error) {
	if c.latest == 0 {
		return 0, nil
	}
	tables, err := c.o.Outboxes.Filled(ctx, c.o.Database)
	if err != nil {
		return 0, fmt.Errorf("count forgotten rows: %w", err)
	}
	for _, t := range tables {
		if !t.Marked || t.Forgotten <= 0 {
			continue
		}
		n, err := c.countTable(ctx, t, before)
		if err != nil && !t.Unreadable(err) {
			return 0, fmt.Errorf("count forgotten rows: %w", err)
		}
		all += n
	}
	return all, nil
}

func (c *Cleaner) countTable(ctx context.Context, t outboxtable.Table, before *horizon) (all int64, err error) {
	table, err := catalog.Read(ctx, c.o.Database, t.Name)
	if err != nil {
		return 0, err
	}
	unmarked := t.Mark(table).Missing("o")
	parts, err := catalog.Parts(ctx, c.o.Database, t.Name, unmarked, cmp.Or(c.o.Part, catalog.PartSize), 0)
	if err != nil {
		return 0, err
	}
	args := pgx.NamedArgs{"slots": c.o.Slots, "age": t.Forgotten.Seconds()}
	older, passed := old(t, table), `SELECT max(xid) AS xid FROM `+c.name("clock")+`
		WHERE at <= now() - make_interval(secs => @age) AND system_id = ANY (`+identity.Same(c.o.Schema)+`)`
	if before != nil {
		args["xid"] = before.xid
		older, passed = writtenBefore, `SELECT @xid::bigint AS xid`
	}
	id := `o.` + pgx.Identifier{t.Columns.ID}.Sanitize() + `::text`
	without := func(name, condition string) string {
		return `NOT EXISTS (SELECT FROM ` + c.name(name) + ` d WHERE d.outbox_id = ` + condition + `)`
	}
	same := func(r outboxtable.Record) string { return ` AND ` + t.Same(c.o.Schema, table, r) }
	conditions := strings.Join([]string{
		unmarked, `(` + older + `)`,
		without("dead_letters", id+` AND `+t.Own("d")+same(outboxtable.LetterRecord("d"))),
		without("settled", id+` AND `+t.Own("d")+same(outboxtable.SettledRecord("d"))),
		without("unmarked", t.Key(id)+same(outboxtable.UnmarkedRecord("d"))),
		without("skipped", t.Key(id)+same(outboxtable.SkippedRecord("d"))),
		without("backlog", id+` AND `+t.Own("d")),
		// A slot that is far behind has rows still to come.
		`coalesce(pg_wal_lsn_diff(pg_current_wal_flush_lsn(), ` + sharding.ConfirmedLSN("@slots") +
			`) < 16 * 1024 * 1024, true)`,
	}, " AND ")
	// A replay doesn't mark rows. The delivery log is large, so it is searched only if there are rows to look for.
	notReplayed := ` AND ` + without("deliveries",
		id+` AND `+t.Own("d")+` AND `+c.sentAsMissing("d")+same(outboxtable.DeliveryRecord("d")))
	query := `WITH passed AS (` + passed + `) SELECT count(*) FROM ` + t.Name.Sanitize() + ` o WHERE ` + conditions
	for _, part := range parts {
		var n int64
		err := c.o.Database.QueryRow(ctx, query+part, args).Scan(&n)
		if err == nil && n > 0 {
			err = c.o.Database.QueryRow(ctx, query+part+notReplayed, args).Scan(&n)
		}
		if err != nil {
			return 0, err
		}
		all += n
	}
	return all, nil
}

// sentAsMissing returns the condition of the deliveries that replay --missing has made.
func (c *Cleaner) sentAsMissing(alias string) string {
	return alias + `.replay_id IN (SELECT id FROM ` + c.name("replays") + ` WHERE source = 'outbox')`
}

// old is the condition that row o is older than @age seconds. A time without a zone may be in any zone, from twelve
// hours behind UTC to fourteen ahead, so that it counts only if the row is old in all of them. Otherwise the table
// clock decides, which records the transactions that had begun by a time.
func old(t outboxtable.Table, table catalog.Table) string {
	written, zoned := table.Written(t.Columns.CreatedAt)
	switch {
	case zoned:
		return `coalesce(` + written + ` < now() - make_interval(secs => @age), ` + writtenBefore + `)`
	case written != "":
		return writtenBefore + ` OR ` + written +
			` < (now() AT TIME ZONE 'UTC') - interval '12 hours' - make_interval(secs => @age)`
	}
	return writtenBefore
}

// writtenBefore is the condition that row o is of a transaction before passed.xid. xmin is counted back from the
// present, as it has no epoch.
const writtenBefore = `pg_snapshot_xmax(pg_current_snapshot())::text::bigint - age(o.xmin) < (SELECT xid FROM passed)`

// clockInterval is the precision of the table clock, which depends on the ages that are measured.
func (c *Cleaner) clockInterval() time.Duration {
	return min(max(c.soonest/10, time.Second), time.Minute)
}

// recordTransactions records in the table clock which transactions have ended by now, and deletes rows of no more use.
func (c *Cleaner) recordTransactions(ctx context.Context) error {
	if c.latest == 0 {
		return nil
	}
	clock := c.name("clock")
	if _, err := c.o.Database.Exec(ctx, `INSERT INTO `+clock+` (at, xid, system_id)
		SELECT now(), pg_snapshot_xmin(pg_current_snapshot())::text::bigint, `+identity.Current(c.o.Schema)+`
		WHERE NOT pg_is_in_recovery() ON CONFLICT DO NOTHING`); err != nil {
		return fmt.Errorf("record transactions: %w", err)
	}
	_, err := c.o.Database.Exec(ctx, `DELETE FROM `+clock+`
		WHERE at < (SELECT max(at) FROM `+clock+` WHERE at <= now() - make_interval(secs => $1))
		AND at < now() - interval '1 day'`,
		c.latest.Seconds())
	if err != nil {
		return fmt.Errorf("delete old records of transactions: %w", err)
	}
	return nil
}
