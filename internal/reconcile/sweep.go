package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/records"
	"github.com/cdc-relay/cdc-relay/internal/store/unsent"
)

// Sweeper reports the rows that all slots have passed without a proven gap. It is safe for concurrent use.
type Sweeper struct {
	*slotView

	sweeping sync.Mutex
	awaited  horizon // of the next sweep
}

// horizon is a moment of a server: the transactions before XID had ended, and their commits are before LSN.
type horizon struct {
	XID    int64
	LSN    outbox.LSN
	At     time.Time
	Server string // the server's start time
	Next   int64  // No transaction with this or a higher id had ended.
}

func (w *Sweeper) currentHorizon(ctx context.Context) (h horizon, err error) {
	err = w.o.Database.QueryRow(ctx, w.sql(`SELECT pg_snapshot_xmin(pg_current_snapshot())::text::bigint,
		pg_current_wal_insert_lsn()::text, now(), {server start},
		pg_snapshot_xmax(pg_current_snapshot())::text::bigint`)).Scan(&h.XID, &h.LSN, &h.At, &h.Server, &h.Next)
	return h, postgres.Failed("read the server's position", err)
}

// Swept is the result of a sweep.
type Swept struct {
	Done     bool  // The outboxes were searched.
	Reported int64 // rows that wait for an operator

	// A sweep that is Done has searched the rows of the transactions before Before. All rows that were committed at the
	// time of the call are from transactions before Next.
	Before, Next int64
}

// sweepPause returns the pause after a sweep, which keeps sweeps below 1% of a processor. On a busy server a sweep
// takes longer without costing more. So the share may rise to 3% before a missed row has to wait for more than 15
// minutes. For example, the pause is 150 s after a sweep of 1 s, and 12 minutes after a sweep of 10 s.
func sweepPause(took time.Duration) time.Duration {
	return min(150*took, max(12*time.Minute, 33*took))
}

// Sweep reports the unsettled rows of all shards that every slot has passed, and advances the horizons of the outboxes.
// It sends nothing. Each call notes the current horizon. A later call sweeps up to that horizon, once the slots have
// reached it.
func (w *Sweeper) Sweep(ctx context.Context) (found Swept, err error) {
	w.sweeping.Lock()
	defer w.sweeping.Unlock()
	now, err := w.currentHorizon(ctx)
	if err != nil {
		return found, err
	}
	h := w.awaited
	defer func() { found.Before, found.Next = h.XID, now.Next }()
	if h.Server != now.Server {
		w.awaited = now
		return found, nil
	}
	var reached, due bool
	err = w.o.Database.QueryRow(ctx, w.sql(slotsAtHorizon), w.o.Slots, h.LSN).Scan(&reached, &due)
	if err != nil || !reached {
		return found, postgres.Failed("read the slots' positions", err)
	}
	w.awaited = now
	if !due {
		return found, nil
	}
	began := time.Now()
	found, err = w.sweep(ctx, h)
	if !found.Done {
		w.awaited = horizon{} // The slots have to pass the suspicions that this sweep has saved.
	}
	return found, errors.Join(err, w.state(w.o.Database).ScheduleSweep(ctx, tempo.Scale(sweepPause(time.Since(began)))))
}

// slotsAtHorizon finds whether all slots $1 were verified up to position $2 and have nothing left to reconcile, and
// whether a sweep is due.
const slotsAtHorizon = `SELECT count(*) FILTER (WHERE verified_lsn >= $2::text::pg_lsn AND system_id = {same system}
		AND {phase} = 'CURRENT' AND unpublished_at IS NULL) = cardinality($1::text[]),
		bool_and(sweep_at <= now()) FILTER (WHERE slot_name = ($1::text[])[1]) IS NOT FALSE
	FROM {schema}.slot_state s WHERE slot_name = ANY ($1::text[])`

func (w *Sweeper) sweep(ctx context.Context, h horizon) (found Swept, err error) {
	sources, err := w.sourcesOfAllSlots(ctx)
	if err != nil {
		return found, err
	}
	searches, err := withoutIdleTables(ctx, w.o.Database, sweepSearches(sources))
	if err != nil {
		return found, err
	}
	found.Done = true
	for _, s := range searches {
		reported, suspected, err := w.sweepTable(ctx, s, h)
		if err != nil && !s.table.Absent(err) {
			return Swept{}, fmt.Errorf("search %s for missed rows: %w", s.table.Name, err)
		}
		if s.table.Forgotten > 0 {
			found.Reported += reported
		}
		found.Done = found.Done && !suspected
	}
	return found, w.advance(ctx, sources, h)
}

// sweepSearches returns the tables that may have rows to report. A table without marks is searched only if it has
// reports, had an unproven connection, or is partitioned.
func sweepSearches(sources []source) (searches []search) {
	for _, s := range sources {
		if s.isTable() && (s.table.Marked || s.record.HasReports || s.record.UnprovenAt != nil || s.partitioned) {
			searches = append(searches, search{source: s, occasion: unsent.Sweep})
		}
	}
	return searches
}

// sourcesOfAllSlots returns the outboxes that the streams of all slots read, under the same names as this process.
func (w *Sweeper) sourcesOfAllSlots(ctx context.Context) ([]source, error) {
	streams, err := postgres.Select(ctx, w.o.Database, "read the slots' sources", pgx.RowTo[map[string]reading],
		w.sql(`SELECT sources FROM {schema}.slot_state WHERE slot_name = ANY ($1)`), w.o.Slots)
	if err != nil {
		return nil, err
	}
	sources, err := w.sources(ctx, w.o.Database)
	return slices.DeleteFunc(sources, func(s source) bool {
		return !s.isRead() || s.record.ID == changesID || s.isOutdated() ||
			slices.ContainsFunc(streams, func(read map[string]reading) bool {
				return read[s.record.ID].Published == "" || read[s.record.ID].Name != s.Name
			})
	}), err
}

// sweepTable saves and counts the reports of a table.
//
// An application may update the rows of a table without marks at any time, so a row's transaction doesn't show whether
// the slots have passed the row. The report of such a row is only a suspicion at first. The next sweep counts the
// reports that the stream has not refuted by then.
func (w *Sweeper) sweepTable(ctx context.Context, s search, h horizon) (reported int64, suspected bool, err error) {
	q, err := w.query(ctx, w.o.Database, s)
	if err != nil {
		return 0, false, err
	}
	if suspects, possible := q.suspects(); possible {
		n, err := w.report(ctx, suspects)
		suspected = n > 0
		if err != nil {
			return 0, false, err
		}
	}
	if !q.Marked && !s.record.HasReports {
		return 0, suspected, nil
	}
	for _, rows := range q.reportable(h) {
		n, err := w.report(ctx, rows)
		if err != nil {
			return 0, false, err
		}
		reported += n
	}
	return reported, suspected, nil
}

// suspects returns the query of the rows without marks that the stream may lack although no gap is proven. Such rows
// are possible after an unproven connection, and in a partition that had rows when it was attached.
func (q query) suspects() (suspects query, possible bool) {
	written := "false"
	if q.record.UnprovenAt != nil {
		written = "NOT " + q.Old
	}
	if q.Attached != "" && q.created.IsKnown() { // Without times, no gap would send them either.
		written += " OR " + q.Attached
	}
	isLogged := !q.log.Resumed.Equal(outbox.Never)
	return q.where("("+written+")", "("+q.before+") IS NOT TRUE"), !q.Marked && isLogged && written != "false"
}

// passedAt narrows a query to the rows that the slots had passed at a horizon. An update gives a row a new transaction,
// so a reported row is found by its report.
func (q query) passedAt(h horizon) query {
	reported := q.isReported("p.passed_at < " + unsent.Timestamp(h.At))
	if !q.Marked {
		return q.where(reported)
	}
	return q.where(fmt.Sprintf("(%s < %d OR %s)", unsent.RowXID, h.XID, reported))
}

// report saves the new reports of a query, deletes those that no longer hold, and returns the number of reported rows.
func (w *Sweeper) report(ctx context.Context, q query) (reported int64, err error) {
	return w.countReports(ctx, q, func(tx pgx.Tx, batch []unsent.Found) error {
		refuted := slices.DeleteFunc(unsent.Only(unsent.Ignore, batch), func(f unsent.Found) bool { return !f.IsReported() })
		if err := records.In(tx, w.o.Schema).Unpass(ctx, q.record.ID, refuted); err != nil {
			return err
		}
		return w.saveReports(ctx, tx, q.record, batch)
	})
}

// manyRows is the number of rows from which one pass over the delivery log costs less than a lookup for each.
const manyRows = 100

// countReports counts the reported rows of a query. A large table without an index on its mark is read by many short
// statements.
//
// The delivery log is large, and mostly the other records explain every row. So only a part with unexplained rows is
// searched again with the log, and passed to update.
func (w *Sweeper) countReports(
	ctx context.Context, q query, update func(pgx.Tx, []unsent.Found) error,
) (reported int64, err error) {
	indexed := "true"
	if q.Marked {
		indexed, q = q.Where[0], q.withoutIgnored()
	}
	parts, err := catalog.Parts(ctx, w.o.Database, q.Table.Name, indexed, w.o.Part, 0)
	if err != nil {
		return 0, err
	}
	for _, part := range parts {
		ofPart := q.where("true" + part)
		n, candidates, explained, err := w.countWithoutLog(ctx, ofPart)
		if err == nil && !explained {
			n, ofPart.Few = 0, candidates < manyRows
			err = pgx.BeginFunc(ctx, w.o.Database, func(tx pgx.Tx) error {
				return ofPart.Each(ctx, tx, func(batch []unsent.Found) (bool, error) {
					n += int64(len(unsent.Only(unsent.Report, batch)))
					return true, update(tx, batch)
				})
			})
		}
		if err != nil {
			return 0, err
		}
		reported += n
	}
	return reported, nil
}

// withoutIgnored only saves time. It leaves out the rows that a sweep ignores in bulk: rows that are not reported, and
// are skipped or have a stored delivery. Collecting their facts would triple the cost of a sweep.
func (q query) withoutIgnored() query {
	counts := "NOT " + q.Table.Stamps(q.Definition).Differ("d.stamp")
	if q.record.HasReports {
		counts += " AND NOT " + q.isPassed("true")
	}
	lacks := func(table, id, condition string) string {
		return postgres.Expand(q.Schema, fmt.Sprintf(`NOT EXISTS (SELECT FROM %s d WHERE d.outbox_id = ANY (ARRAY[%s])
				AND coalesce(%s AND %s, false))`, table, id, condition, counts))
	}
	id, own := q.Table.ID(), q.Table.Own("d")
	return q.where(lacks(`{schema}.skipped`, q.Table.Key(id), "true"),
		lacks(`{schema}.dead_letters`, id, own+" AND d.state <> 'DELIVERED' AND d.replay_id IS NULL"),
		lacks(`{schema}.settled`, id, own+" AND d.state = 'DISCARDED'"))
}

// countWithoutLog counts the reported rows and all candidates. explained means that the log can't change the result.
func (w *Sweeper) countWithoutLog(
	ctx context.Context, q query,
) (reported, candidates int64, explained bool, _ error) {
	q.Log = "false"
	groups, err := q.Count(postgres.ByIndex(ctx), w.o.Database)
	explained = true
	for _, g := range groups {
		candidates += g.Rows
		if g.Action == unsent.Report {
			reported += g.Rows
		}
		// Without marks, only the log shows that the stream had a reported row.
		mayBeRefuted := g.IsReported() && (!q.Marked || g.Action == unsent.Ignore)
		explained = explained && !needsRecord(g.Row, g.Verdict) && !mayBeRefuted
	}
	return reported, candidates, explained, err
}

// advanceHorizons advances the horizons, and deletes the records of dropped tables. It also clears unproven_at, unless
// there was another unproven connection since the search.
const advanceHorizons = `WITH advanced AS (UPDATE {schema}.outboxes o SET is_new = false,
			horizon = greatest(horizon, @xid), horizon_lsn = greatest(horizon_lsn, @lsn::text::pg_lsn), horizon_at = @at,
			rows_since = CASE WHEN NOT s.marked THEN coalesce(rows_since, horizon_at) END,
			newest_stamp = CASE WHEN NOT s.marked THEN newest_stamp END, unproven_at = nullif(o.unproven_at, s.unproven_at)
		FROM unnest(@ids::text[]::uuid[], @marked::boolean[], @unproven::timestamptz[]) AS s (id, marked, unproven_at)
		WHERE o.id = s.id),
	dropped AS (DELETE FROM {schema}.outboxes WHERE table_oid <> 0 AND horizon_at < now() - interval '7 days'
		AND id <> ALL (@ids::text[]::uuid[]) AND NOT EXISTS (SELECT FROM pg_class WHERE oid = table_oid) RETURNING id)` +
	records.ForgetDroppedSQL

func (w *Sweeper) advance(ctx context.Context, sources []source, h horizon) error {
	ids, marked, unproven := []string{}, []bool{}, []*time.Time{}
	for _, s := range sources {
		ids, marked = append(ids, s.record.ID), append(marked, s.table.Marked)
		unproven = append(unproven, s.record.UnprovenAt)
	}
	return postgres.Exec(ctx, w.o.Database, "advance the horizons", w.sql(advanceHorizons), pgx.NamedArgs{
		"ids": ids, "marked": marked, "unproven": unproven, "xid": h.XID, "lsn": h.LSN.String(), "at": h.At,
	})
}
