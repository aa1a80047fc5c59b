package reconcile

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/unsent"
)

// A stream is continuous if it begins where the last stream ended, on the same server, and reads the same sources in
// the same way. Only the saved state decides this, for two reasons: a restore resets the state together with the data,
// and a process that takes over has no other information.

// isStreamer selects the state of slot $1 if connection $2 was the last to stream the slot. The condition includes the
// server's start time, so that no position from memory is saved in a restored database.
const isStreamer = `slot_name = $1 AND streamer = $2::text || ' ' || {server start}`

// ErrNotStreamer means that another connection has streamed the slot since, that the slot was dropped, or that the
// server was restarted.
var ErrNotStreamer = errors.New("the connection no longer has the slot")

// saved is the saved state of a slot, and the slot as the server has it.
type saved struct {
	Sources      map[string]reading // nil if an earlier release has saved the state
	Confirmed    outbox.LSN
	Stopped      bool // Nothing was confirmed after Confirmed.
	OlderRelease bool
	Incomplete   bool // Rows of any age may be missed; see the column unpublished_at.
	Loss         Loss

	FinishedLSN    outbox.LSN // see finished
	FinishedSystem int32

	SameSystem bool
	Replaced   bool `db:"-"` // see BeforeConnect
	Slot       outbox.LSN
	Server     outbox.LSN
}

const selectState = `SELECT s.sources, s.confirmed_lsn::text, s.stopped, s.older_release, s.unpublished_at IS NOT NULL,
		coalesce(s.loss, ''), (` + finishedLSN + `)::text, ` + finishedSystem + `, s.system_id = {same system},
		coalesce((SELECT confirmed_flush_lsn FROM pg_replication_slots WHERE slot_name = $1), '0/0')::text,
		pg_current_wal_insert_lsn()::text
	FROM {schema}.slot_state s WHERE slot_name = $1`

// These expressions of the state s give the position before which events are finished: if such an event has one record,
// it has all its records.
//
// The position stays behind while a backlog is unfinished, because the backlog may have events with older records. If
// records were lost, no event is finished. Early releases saved their position only as checkpoints.
const (
	finishedLSN = `CASE WHEN s.unpublished_at IS NOT NULL THEN '0/0'
			WHEN s.finished_at IS NULL AND s.backlog_from IS NOT NULL THEN s.backlog_from
			WHEN s.finished_at IS NULL AND s.backlog_rows > 0 THEN s.base_lsn
			ELSE coalesce(nullif(s.confirmed_lsn, '0/0'),
				(SELECT max(c.lsn) FROM {schema}.checkpoints c WHERE c.name IS NULL AND c.system_id = s.system_id), '0/0') END`
	finishedSystem = `coalesce(CASE WHEN s.finished_at IS NULL THEN s.backlog_system END, s.system_id)`
)

// savedState reads the saved state. The error is ErrNotStreamer if there is none.
func (r *Reconciler) savedState(ctx context.Context, q postgres.Querier) (saved, error) {
	states, err := postgres.Select(ctx, q, fmt.Sprintf("look up the state of slot %q", r.o.Slot),
		pgx.RowToStructByPos[saved], r.sql(selectState), r.o.Slot)
	return postgres.First(states, err, ErrNotStreamer)
}

// finished returns the position before which recorded events are finished.
func (s saved) finished() unsent.Position {
	return unsent.Position{LSN: s.FinishedLSN, System: s.FinishedSystem}
}

const decodedBytes = `coalesce((SELECT total_bytes FROM pg_stat_replication_slots WHERE slot_name = $1), 0)`

// isSameHistory reports whether the saved positions are valid on this server.
func (s saved) isSameHistory() bool { return s.SameSystem && s.Confirmed <= s.Server }

// isAhead reports whether the slot has moved since its position was saved. After kill -9 the slot has usually moved.
func (s saved) isAhead() bool { return s.Slot > s.Confirmed }

// wasMoved reports whether another program has certainly advanced or replaced the slot.
func (s saved) wasMoved() bool {
	return s.isSameHistory() && s.isAhead() && (s.Stopped || s.Replaced) && !s.followsOlderRelease()
}

// followsOlderRelease reports whether a release without a reconciler has streamed the slot last.
func (s saved) followsOlderRelease() bool { return s.Sources == nil || s.OlderRelease && s.isAhead() }

// start returns the position before which the stream has nothing unsettled. A crash of the server can move the slot
// behind the saved position.
func (s saved) start() outbox.LSN {
	if s.isSameHistory() {
		return max(s.Slot, s.Confirmed)
	}
	return s.Slot
}

// BeforeConnect checks whether another program has replaced the slot: the statistics of a new slot begin at zero. The
// statistics grow as soon as a connection streams the slot, so Connect would be too late.
func (r *Reconciler) BeforeConnect(ctx context.Context) (err error) {
	r.replaced, err = postgres.Get[bool](ctx, r.o.Database, fmt.Sprintf("read the statistics of slot %q", r.o.Slot),
		r.sql(`SELECT EXISTS (SELECT FROM {schema}.slot_state WHERE slot_name = $1
			AND streamer LIKE '% ' || {server start} AND `+decodedBytes+` < decoded_bytes)`), r.o.Slot)
	return err
}

// Connect is called when a connection has begun to stream the slot. It returns the gap between this connection and the
// previous stream. A stream that ends at the cutover of a reshard lacks the later rows on purpose, so it leaves gaps to
// its successor.
func (r *Reconciler) Connect(ctx context.Context, endsAtCutover bool) (*Gap, error) {
	if err := r.SaveStop(ctx, r.stoppedAt); err != nil {
		return nil, err
	}
	if err := r.Open(ctx); err != nil {
		return nil, err
	}
	if err := postgres.Exec(ctx, r.o.Database, "record whether deliveries are logged", r.sql(recordLog),
		r.o.DeliveryLog); err != nil {
		return nil, err
	}
	g, last, stoppedAt := &Gap{r: r, deferred: endsAtCutover, replaced: r.replaced}, r.connection, r.stoppedAt
	r.connection, r.stoppedAt = r.process+uuid.NewString(), 0
	err := r.o.Database.QueryRow(ctx, r.sql(saveStreamer), r.o.Slot, last, r.connection, stoppedAt).
		Scan(&g.sameStreamer, &g.serverStart)
	if err != nil {
		return nil, fmt.Errorf("save the streamer of slot %q: %w", r.o.Slot, err)
	}
	return g, g.load(ctx, r.o.Database)
}

// saveStreamer replaces connection $2, which has confirmed up to $4, by connection $3.
//
// After a restart or a failover of the server, SaveStop saves no position. But if the slot is beyond $4, and no other
// connection has streamed, another program has moved the slot. The statement then sets stopped.
const saveStreamer = `WITH last AS MATERIALIZED (SELECT FROM {schema}.slot_state WHERE ` + isStreamer + `)
	UPDATE {schema}.slot_state SET streamer = $3::text || ' ' || {server start},
		decoded_bytes = CASE WHEN streamer LIKE '% ' || {server start} THEN decoded_bytes ELSE 0 END,
		stopped = stopped OR (starts_with(streamer, $2::text || ' ') AND nullif($4::text::pg_lsn, '0/0')
			< (SELECT confirmed_flush_lsn FROM pg_replication_slots WHERE slot_name = $1)) IS TRUE
	WHERE slot_name = $1 RETURNING EXISTS (TABLE last), pg_postmaster_start_time()`

// Verify checks a running stream that has confirmed a position, and saves that position. If the stream may have missed
// rows, Verify saves nothing and returns false: the stream has to connect again. Otherwise Verify reports the changes.
func (r *Reconciler) Verify(ctx context.Context, confirmed outbox.LSN) (ok bool, _ Report, err error) {
	g := &Gap{r: r, sameStreamer: true, streamedTo: max(confirmed, 1)} // 0 stands for a new connection.
	if err := g.load(ctx, r.o.Database); err != nil {
		return false, Report{}, err
	}
	if g.needsUpdate() || g.saved.Incomplete {
		return false, Report{}, nil
	}
	g.compare()
	if err := g.sample(ctx, 1); err != nil || len(g.unseen)+len(g.changes) > 0 || g.hasReports {
		return false, Report{}, err
	}
	return true, g.report, g.save(ctx, r.o.Database)
}

// IsVerified reports whether the last check has covered an outbox.
func (r *Reconciler) IsVerified(outbox string) bool {
	names := r.verified.Load()
	return names != nil && (*names)[outbox]
}

// IsStreamed implements checkpoint.History.
func (r *Reconciler) IsStreamed(serverStart time.Time) bool {
	return r.serverStart.Load() == serverStart.UnixMicro()
}

// SettledBefore implements checkpoint.History. An unfinished backlog precedes the slot's position.
//
// A backlog that the slot has passed is settled, even if Finish has not deleted it yet. The stream doesn't repeat the
// events before the slot's position then, so a mark that was withheld from one of them would be missing for good.
func (r *Reconciler) SettledBefore(ctx context.Context, db postgres.Executor) (outbox.LSN, error) {
	return postgres.Get[outbox.LSN](ctx, db, fmt.Sprintf("look up the position of slot %q", r.o.Slot),
		r.sql(`SELECT coalesce((SELECT CASE
				WHEN s.backlog_rows > 0 AND s.finished_at IS NULL AND (r.confirmed_flush_lsn > s.until_lsn) IS NOT TRUE
				THEN s.base_lsn ELSE greatest(s.confirmed_lsn, r.confirmed_flush_lsn) END
			FROM {schema}.slot_state s LEFT JOIN pg_replication_slots r ON r.slot_name = s.slot_name
			WHERE s.slot_name = $1), '0/0')::text`), r.o.Slot)
}

// IsTakenOver implements checkpoint.History.
func (r *Reconciler) IsTakenOver(ctx context.Context, db postgres.Executor) (bool, error) {
	return postgres.Get[bool](ctx, db, fmt.Sprintf("look up who streams slot %q", r.o.Slot),
		r.sql(`SELECT EXISTS (SELECT FROM {schema}.slot_state JOIN pg_replication_slots USING (slot_name)
			WHERE slot_name = $1::text AND active AND streamer LIKE '% ' || {server start} AND NOT starts_with(streamer, $2))`),
		r.o.Slot, r.process)
}

// Stopped notes the last position that a connection has confirmed; 0 for none. The next Connect saves the highest.
func (r *Reconciler) Stopped(confirmed outbox.LSN) { r.stoppedAt = max(r.stoppedAt, confirmed) }

// SaveStop saves that the connection confirms nothing after a position. A slot that is found further ahead was then
// moved by another program.
func (r *Reconciler) SaveStop(ctx context.Context, confirmed outbox.LSN) error {
	if confirmed == 0 {
		return nil
	}
	return postgres.Exec(ctx, r.o.Database, fmt.Sprintf("save the position of slot %q", r.o.Slot),
		r.sql(`UPDATE {schema}.slot_state SET confirmed_lsn = greatest(confirmed_lsn, $3::text::pg_lsn), stopped = true,
			older_release = false, decoded_bytes = `+decodedBytes+` WHERE `+isStreamer), r.o.Slot, r.connection, confirmed)
}

// load reads the saved state and the current sources.
func (g *Gap) load(ctx context.Context, q postgres.Executor) (err error) {
	g.saved, err = g.r.savedState(ctx, q)
	if err != nil {
		return err
	}
	g.saved.Replaced = g.replaced
	if g.streamedTo != 0 { // The running stream has moved the slot itself.
		g.saved.Confirmed = max(g.saved.Confirmed, g.streamedTo)
		g.saved.Slot = g.saved.Confirmed
	}
	g.sources, err = g.r.sources(ctx, q)
	return err
}

// saveLeft saves the position up to which all slots $1 have read the outboxes $2, which the first of these slots now
// stops reading. If such an outbox returns, its events before that position are finished.
const saveLeft = `UPDATE {schema}.outboxes o SET horizon_lsn = greatest(horizon_lsn, read.until)
	FROM (SELECT id, min(` + finishedLSN + `) AS until
		FROM unnest($2::text[]) AS id, {schema}.slot_state s WHERE s.slot_name = ANY ($1)
		GROUP BY id HAVING bool_and(s.sources ? id AND ` + finishedSystem + ` = {same system})) read
	WHERE o.id::text = read.id`

// save saves that the stream is continuous up to its position. It refuses if the slot was dropped since the gap was
// loaded. SettledBefore has then fallen back to the saved position, and marks may have been withheld from there on.
func (g *Gap) save(ctx context.Context, db postgres.Executor) error {
	var changed map[string]reading // nil keeps the stored value, which can be large.
	if current := readings(g.sources); g.saved.Sources == nil || !maps.Equal(current, g.saved.Sources) {
		changed = current
		left := slices.DeleteFunc(slices.Collect(maps.Keys(g.saved.Sources)), func(id string) bool {
			return current[id].Published != ""
		})
		err := postgres.Exec(ctx, db, "save which outboxes are not read", g.r.sql(saveLeft), g.r.o.Slots, left)
		if err != nil {
			return err
		}
	}
	tag, err := db.Exec(ctx, g.r.sql(`WITH unproven AS (
			UPDATE {schema}.outboxes SET unproven_at = now() WHERE id = ANY ($5::text[]::uuid[]))
		UPDATE {schema}.slot_state SET sources = coalesce($3::text::jsonb, sources),
			confirmed_lsn = $4::text::pg_lsn, verified_lsn = $4::text::pg_lsn, system_id = {this system},
			stopped = false, older_release = false, loss = NULL, decoded_bytes = `+decodedBytes+`,
			missed_before = NULL, unpublished_at = CASE WHEN NOT $6 THEN unpublished_at END
		WHERE `+isStreamer+` AND EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $1::text)`),
		g.r.o.Slot, g.r.connection, encode(changed), g.saved.start(), g.unproven, g.saved.Incomplete)
	if err == nil && tag.RowsAffected() == 0 {
		err = ErrNotStreamer
	}
	if err == nil {
		names := make(map[string]bool)
		for _, s := range g.sources {
			names[s.Name] = names[s.Name] || s.isTable() && s.isRead()
		}
		g.r.verified.Store(&names)
	}
	return postgres.Failed(fmt.Sprintf("save the state of slot %q", g.r.o.Slot), err)
}
