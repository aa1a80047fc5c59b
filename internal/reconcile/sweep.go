package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
)

// horizon is a moment of a server: the transactions before XID had ended, and their commits are before LSN.
type horizon struct {
	XID    int64
	LSN    outbox.LSN
	At     time.Time
	Server string // its start
	Next   int64  // no transaction from this one on had ended
}

func (r *Reconciler) currentHorizon(ctx context.Context) (h horizon, err error) {
	err = r.o.Database.QueryRow(ctx, r.sql(`SELECT pg_snapshot_xmin(pg_current_snapshot())::text::bigint,
		pg_current_wal_insert_lsn()::text, now(), {server start},
		pg_snapshot_xmax(pg_current_snapshot())::text::bigint`)).Scan(&h.XID, &h.LSN, &h.At, &h.Server, &h.Next)
	return h, postgres.Failed("read the server's position", err)
}

// Swept is the result of a sweep.
type Swept struct {
	Done      bool  // The outboxes were searched.
	Missed    int64 // rows that the relays are going to send
	Forgotten int64 // unsettled rows that are only reported

	// A sweep that is Done has searched the rows of the transactions before Before. All rows that were committed at the
	// time of the call are from transactions before Next.
	Before, Next int64
}

// sweepPause returns the pause after a sweep. It keeps sweeps below 1% of a processor. A busy server prolongs a sweep
// without making it cost more, so the share may rise to 3% before a missed row waits for more than 15 minutes.
func sweepPause(took time.Duration) time.Duration {
	return min(150*took, max(12*time.Minute, 33*took))
}

// Sweep searches the outboxes of all shards for unsettled rows that every slot has passed. It asks the relays to list
// those that may be sent, and advances the horizons of the other outboxes. Each call takes the horizon that a later
// call uses, once the slots have got there.
func (r *Reconciler) Sweep(ctx context.Context) (found Swept, err error) {
	ctx = postgres.WithLimit(ctx, statementTimeout)
	r.sweeping.Lock()
	defer r.sweeping.Unlock()
	now, err := r.currentHorizon(ctx)
	if err != nil {
		return found, err
	}
	h := r.awaited
	defer func() { found.Before, found.Next = h.XID, now.Next }()
	if h.Server != now.Server {
		r.awaited = now
		return found, nil
	}
	var reached, due bool
	err = r.o.Database.QueryRow(ctx, r.sql(slotsAtHorizon), r.o.Slots, h.LSN).Scan(&reached, &due)
	if err != nil || !reached {
		return found, postgres.Failed("read the slots' positions", err)
	}
	if r.awaited = now; !due {
		return found, nil
	}
	began := time.Now()
	found, err = r.sweep(ctx, h)
	return found, errors.Join(err, postgres.Exec(ctx, r.o.Database, "schedule the next sweep",
		`UPDATE `+r.state+` SET sweep_at = now() + make_interval(secs => $2) WHERE slot_name = $1`,
		r.o.Slot, tempo.Scale(sweepPause(time.Since(began))).Seconds()))
}

// slotsAtHorizon finds whether all slots $1 were verified up to position $2 and have nothing left to reconcile, and
// whether a sweep is due.
const slotsAtHorizon = `SELECT count(*) FILTER (WHERE verified_lsn >= $2::text::pg_lsn AND system_id = {same system}
		AND NOT making AND finished_at IS NOT NULL AND missed_before IS NULL AND unpublished_at IS NULL)
		= cardinality($1::text[]),
		bool_and(sweep_at <= now()) FILTER (WHERE slot_name = ($1::text[])[1]) IS NOT FALSE
	FROM {schema}.slot_state WHERE slot_name = ANY ($1::text[])`

func (r *Reconciler) sweep(ctx context.Context, h horizon) (found Swept, err error) {
	sources, err := r.sourcesOfAllSlots(ctx)
	if err != nil {
		return found, err
	}
	var marked []search
	for _, s := range sources {
		if s.table.Marked {
			marked = append(marked, search{source: s, scope: lateRows, before: h.XID})
		}
	}
	if marked, err = withoutEmptyTables(ctx, r.o.Database, marked); err != nil {
		return found, err
	}
	keep := make(map[string]bool) // outboxes whose rows in the passed table are needed
	for _, s := range marked {
		missed, forgotten, err := r.sweepTable(ctx, s)
		if err != nil && !s.table.Absent(err) {
			return found, fmt.Errorf("search %s for missed rows: %w", s.table.Name, err)
		}
		keep[s.record.ID] = forgotten > 0
		if found.Missed += missed; s.table.Forgotten > 0 {
			found.Forgotten += forgotten
		}
		if missed > 0 {
			sources = slices.DeleteFunc(sources, func(other source) bool { return other.key == s.key })
		}
	}
	if found.Done = true; found.Missed > 0 {
		err = postgres.Exec(ctx, r.o.Database, "save that rows were missed",
			`UPDATE `+r.state+` SET missed_before = $2 WHERE slot_name = ANY ($1) AND NOT making`, r.o.Slots, h.XID)
	}
	return found, errors.Join(err, r.advance(ctx, sources, keep, h))
}

// sourcesOfAllSlots returns the outboxes that the streams of all slots read, under the same names as this process.
func (r *Reconciler) sourcesOfAllSlots(ctx context.Context) ([]source, error) {
	streams, err := postgres.Select(ctx, r.o.Database, "read the slots' sources", pgx.RowTo[map[string]reading],
		`SELECT sources FROM `+r.state+` WHERE slot_name = ANY ($1)`, r.o.Slots)
	if err != nil {
		return nil, err
	}
	sources, err := r.sources(ctx, r.o.Database)
	return slices.DeleteFunc(sources, func(s source) bool {
		return !s.isRead() || s.record.ID == changesID || s.isOutdated() ||
			slices.ContainsFunc(streams, func(read map[string]reading) bool {
				return read[s.record.ID].Published == "" || read[s.record.ID].Name != s.Name
			})
	}), err
}

// sweepTable counts the unsettled rows that the slots have passed: those that may be sent, and the others. It adds the
// others to the passed table.
func (r *Reconciler) sweepTable(ctx context.Context, s search) (missed, forgotten int64, err error) {
	q, err := r.query(ctx, r.o.Database, s)
	if err != nil {
		return 0, 0, err
	}
	passed := fmt.Sprintf("(%s < %d OR %s)", rowXID, s.before, q.isPassed())
	all, parts, err := q.countUnsettled(ctx, passed)
	for _, part := range parts {
		err := q.over(ctx, part.rows, func(q query, db postgres.Executor) error {
			n, err := q.sweepPart(ctx, db, part.condition, passed)
			missed += n
			return err
		})
		if err != nil {
			return 0, 0, err
		}
	}
	return missed, max(0, all-missed), err
}

// sweepPart counts the rows of a part that may be sent, and adds its other unsettled rows to the passed table.
func (q query) sweepPart(ctx context.Context, db postgres.Executor, part, passed string) (missed int64, err error) {
	ids := func(conditions ...string) string {
		return "SELECT " + q.table.ID() + " FROM " + q.from(conditions...) + part
	}
	others := ids(q.forgotten(passed), q.wanted(), "NOT "+q.isPassed())
	if !q.table.ReportOnly {
		sendable := ids(q.sendable())
		missed, err = postgres.Get[int64](ctx, db, "count missed rows", `SELECT count(*) FROM (`+sendable+`) s`)
		if err != nil {
			return 0, err
		}
		if missed > 0 {
			others += " EXCEPT " + sendable
		}
	}
	return missed, q.pass(ctx, db, others)
}

// forgotten is the condition of the unsettled rows of a condition that nothing is going to send.
func (q query) forgotten(condition string) string {
	return and(q.unsettled(), condition, q.without("dead_letters"), q.without("settled"),
		fmt.Sprintf("NOT EXISTS (SELECT FROM %s b WHERE b.outbox_id = %s AND %s)", q.r.table, q.table.ID(), q.table.Own("b")))
}

// tablePart is a range of a table's pages with the number of its unsettled rows.
type tablePart struct {
	condition string // It begins with AND, or is "" for the whole table.
	rows      int64
}

// countUnsettled counts the forgotten rows of a condition, and returns the parts of the table that have some. A large
// table without an index on its mark is read by many short statements.
func (q query) countUnsettled(ctx context.Context, condition string) (all int64, found []tablePart, err error) {
	db := q.r.o.Database
	parts, err := catalog.Parts(ctx, db, q.table.Name, q.table.Mark(q.columns).Missing("o"), q.r.o.Part, 0)
	if err != nil {
		return 0, nil, err
	}
	count := `SELECT count(*) FROM ` + q.from(q.forgotten(condition))
	// A replay doesn't mark rows. The delivery log is large, so it is searched only if there are rows to look for.
	replayed := []string{outboxtable.SentAsMissing(q.r.o.Schema, "d")}
	if q.scope == lateRows { // The other destinations may still lack the row.
		replayed = append(replayed, "NOT "+q.recovered())
	}
	notReplayed := ` AND ` + q.without("deliveries", replayed...)
	for _, part := range parts {
		n, err := postgres.Get[int64](ctx, db, "count unsettled rows", count+part)
		if err == nil && n > 0 {
			err = q.over(ctx, n, func(_ query, db postgres.Executor) (err error) {
				n, err = postgres.Get[int64](ctx, db, "count unsettled rows", count+part+notReplayed)
				return err
			})
		}
		if err != nil {
			return 0, nil, err
		}
		if all += n; n > 0 {
			found = append(found, tablePart{part, n})
		}
	}
	return all, found, nil
}

// advance moves the horizons of sources, and deletes the records of dropped tables and of passed rows behind the
// horizons.
func (r *Reconciler) advance(ctx context.Context, sources []source, keep map[string]bool, h horizon) error {
	var ids, cleared []string
	for _, s := range sources {
		if ids = append(ids, s.record.ID); !keep[s.record.ID] {
			cleared = append(cleared, s.record.ID)
		}
	}
	return postgres.Exec(ctx, r.o.Database, "advance the horizons", r.sql(`WITH
		advanced AS (UPDATE {schema}.outboxes SET is_new = false, horizon = greatest(horizon, @xid),
			horizon_lsn = greatest(horizon_lsn, @lsn::text::pg_lsn), horizon_at = @at WHERE id = ANY (@ids::text[]::uuid[])),
		dropped AS (DELETE FROM {schema}.outboxes WHERE table_oid <> 0 AND horizon_at < now() - interval '7 days'
			AND id <> ALL (@ids::text[]::uuid[]) AND NOT EXISTS (SELECT FROM pg_class WHERE oid = table_oid) RETURNING id)
		DELETE FROM {schema}.passed d WHERE d.outbox = ANY (@cleared::text[]::uuid[] || ARRAY(TABLE dropped))
			AND `+outboxtable.Widen("d.xmin")+` < @xid`),
		pgx.NamedArgs{"ids": ids, "cleared": cleared, "xid": h.XID, "lsn": h.LSN.String(), "at": h.At})
}
