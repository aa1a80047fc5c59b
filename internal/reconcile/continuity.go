package reconcile

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/records"
	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
	"github.com/cdc-relay/cdc-relay/internal/store/unsent"
)

// A stream is continuous if it begins where the last stream ended, on the same server, and reads the same sources in
// the same way. Only the saved state decides this, for two reasons: a restore resets the state together with the data,
// and a process that takes over has no other information.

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
		coalesce(s.loss, ''), (` + slotstate.FinishedSQL + `)::text, ` + slotstate.FinishedSystemSQL + `,
		s.system_id = {same system},
		coalesce((SELECT confirmed_flush_lsn FROM pg_replication_slots WHERE slot_name = $1), '0/0')::text,
		pg_current_wal_insert_lsn()::text
	FROM {schema}.slot_state s WHERE slot_name = $1`

// savedState reads the saved state. The error is slotstate.ErrNotStreamer if there is none.
func (r *Reconciler) savedState(ctx context.Context, q postgres.Querier) (saved, error) {
	states, err := postgres.Select(ctx, q, fmt.Sprintf("look up the state of slot %q", r.o.Slot),
		pgx.RowToStructByPos[saved], r.sql(selectState), r.o.Slot)
	return postgres.First(states, err, slotstate.ErrNotStreamer)
}

// finished returns the position before which recorded events are finished.
func (s saved) finished() unsent.Position {
	return unsent.Position{LSN: s.FinishedLSN, System: s.FinishedSystem}
}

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

// BeforeConnect checks whether another program has replaced the slot. That shows in its statistics, which grow as soon
// as a connection streams the slot, so Connect would be too late.
func (r *Reconciler) BeforeConnect(ctx context.Context) (err error) {
	r.replaced, err = r.state(r.o.Database).IsReplaced(ctx)
	return err
}

// Connect is called when a connection has begun to stream the slot. It returns the gap between this connection and the
// previous stream. A stream that ends at the cutover of a reshard lacks the later rows on purpose, so it leaves gaps to
// its successor.
func (r *Reconciler) Connect(ctx context.Context, endsAtCutover bool) (*Gap, error) {
	if err := r.SaveStop(ctx); err != nil {
		return nil, err
	}
	if err := r.Open(ctx); err != nil {
		return nil, err
	}
	if err := r.term.Begin(ctx); err != nil {
		return nil, err
	}
	if err := records.In(r.o.Database, r.o.Schema).NoteLogging(ctx, r.o.DeliveryLog); err != nil {
		return nil, err
	}
	g, last, stoppedAt := &Gap{r: r, deferred: endsAtCutover}, r.connection, r.stoppedAt
	r.connection, r.stoppedAt = r.term.NewConnection(), 0
	var err error
	g.sameStreamer, g.serverStart, err = r.state(r.o.Database).SaveStreamer(ctx, last, r.connection, stoppedAt)
	if err != nil {
		return nil, err
	}
	g.saved, g.sources, err = r.observe(ctx, r.o.Database, r.replaced)
	return g, err
}

// Verify checks a running stream that has confirmed a position, and saves that position. If the stream may have missed
// rows, Verify saves nothing and returns false: the stream has to connect again. Otherwise Verify reports the changes.
func (r *Reconciler) Verify(ctx context.Context, confirmed outbox.LSN) (ok bool, _ Report, err error) {
	e := evidence{sameStreamer: true, isRunning: true}
	e.saved, e.sources, err = r.observe(ctx, r.o.Database, false)
	if err != nil {
		return false, Report{}, err
	}
	e.saved.Confirmed = max(e.saved.Confirmed, confirmed, 1) // A saved 0 would mean that no position is saved.
	e.saved.Slot = e.saved.Confirmed                         // The running stream has moved the slot itself.
	j := judge(e)
	if j.needsUpdate || e.saved.Incomplete {
		return false, Report{}, nil
	}
	s, err := r.takeSample(ctx, j, 1)
	if err != nil || len(s.unseen)+len(s.changes) > 0 || s.hasReports {
		return false, Report{}, err
	}
	return true, j.skipped, r.saveContinuous(ctx, r.o.Database, e, j.unproven)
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

// SettledBefore implements checkpoint.History.
func (r *Reconciler) SettledBefore(ctx context.Context, db postgres.Executor) (outbox.LSN, error) {
	return r.state(db).Settled(ctx)
}

// Stopped notes the last position that a connection has confirmed; 0 for none. The next Connect saves the highest.
func (r *Reconciler) Stopped(confirmed outbox.LSN) { r.stoppedAt = max(r.stoppedAt, confirmed) }

// SaveStop saves that the connection confirms nothing after the position of Stopped. A slot that is found further ahead
// was then moved by another program.
func (r *Reconciler) SaveStop(ctx context.Context) error {
	if r.stoppedAt == 0 {
		return nil
	}
	return r.state(r.o.Database).SaveStop(ctx, r.connection, r.stoppedAt)
}

// observe reads the saved state and the current sources. replaced is the result of BeforeConnect.
func (r *Reconciler) observe(ctx context.Context, q postgres.Executor, replaced bool) (saved, []source, error) {
	state, err := r.savedState(ctx, q)
	if err != nil {
		return state, nil, err
	}
	state.Replaced = replaced
	sources, err := r.sources(ctx, q)
	return state, sources, err
}

// saveLeft saves the position up to which all slots $1 have read the outboxes $2, which the first of these slots now
// stops reading. If such an outbox returns, its events before that position are finished.
const saveLeft = `UPDATE {schema}.outboxes o SET horizon_lsn = greatest(horizon_lsn, read.until)
	FROM (SELECT id, min(` + slotstate.FinishedSQL + `) AS until
		FROM unnest($2::text[]) AS id, {schema}.slot_state s WHERE s.slot_name = ANY ($1)
		GROUP BY id HAVING bool_and(s.sources ? id AND ` + slotstate.FinishedSystemSQL + ` = {same system})) read
	WHERE o.id::text = read.id`

// saveContinuous saves that the stream is continuous up to its position.
func (r *Reconciler) saveContinuous(ctx context.Context, db postgres.Executor, e evidence, unproven []string) error {
	var changed map[string]reading // nil keeps the stored value, which can be large.
	if current := readings(e.sources); e.saved.Sources == nil || !maps.Equal(current, e.saved.Sources) {
		changed = current
		left := slices.DeleteFunc(slices.Collect(maps.Keys(e.saved.Sources)), func(id string) bool {
			return current[id].Published != ""
		})
		err := postgres.Exec(ctx, db, "save which outboxes are not read", r.sql(saveLeft), r.o.Slots, left)
		if err != nil {
			return err
		}
	}
	if len(unproven) > 0 {
		err := postgres.Exec(ctx, db, "ask for a sweep",
			r.sql(`UPDATE {schema}.outboxes SET unproven_at = now() WHERE id = ANY ($1::text[]::uuid[])`), unproven)
		if err != nil {
			return err
		}
	}
	err := r.state(db).SaveVerified(ctx, r.connection, slotstate.Verified{
		Until: e.saved.start(), Sources: encode(changed), Relisted: e.saved.Incomplete,
	})
	if err == nil {
		names := make(map[string]bool)
		for _, s := range e.sources {
			names[s.Name] = names[s.Name] || s.isTable() && s.isRead()
		}
		r.verified.Store(&names)
	}
	return err
}
