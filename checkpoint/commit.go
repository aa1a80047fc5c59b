package checkpoint

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// transactionID identifies a settle transaction. A transaction whose COMMIT returns an error may still have committed,
// and writing the batch again would then park each event twice.
type transactionID struct {
	xid         *string // nil if the transaction wrote nothing
	began       time.Time
	serverStart time.Time
}

// identifyTransaction follows the last write of a transaction. The same statement checks the term.
func (s *Settler) identifyTransaction(ctx context.Context, tx pgx.Tx) (t transactionID, err error) {
	const identity = `pg_current_xact_id_if_assigned()::text, now(), pg_postmaster_start_time()`
	if term := s.options.Term; term != nil {
		err = term.SelectAndHold(ctx, tx, identity, &t.xid, &t.began, &t.serverStart)
	} else {
		err = tx.QueryRow(ctx, "SELECT "+identity).Scan(&t.xid, &t.began, &t.serverStart)
	}
	if err != nil {
		return transactionID{}, postgres.Failed("read the transaction id", err)
	}
	return t, nil
}

// awaitCommitted reports whether a transaction has committed. It retries until the server knows, or until ctx ends.
func (s *Settler) awaitCommitted(ctx context.Context, t transactionID, part []outbox.Outcome) (committed bool) {
	for failures := 0; ; failures++ {
		began := time.Now()
		err := pgx.BeginFunc(ctx, s.options.Database, func(tx pgx.Tx) (err error) {
			committed, err = s.hasCommitted(ctx, tx, t, part)
			return err
		})
		if err == nil || ctx.Err() != nil {
			return committed
		}
		err = postgres.Failed("look up the result of settle transaction "+*t.xid, err)
		s.countWrite(began, part, err)
		s.setStall(err)
		if logAndWait(ctx, s.streak.Failed(s.options.Log.Error(), settlingTask), settlingFailed, failures, err) != nil {
			return false
		}
	}
}

const (
	// statusQuery returns "" after a restart, a crash or a failover: the server may have lost the transaction then, and
	// given its id to another. A crash of one backend keeps the start time, but resets the statistics.
	statusQuery = `SELECT coalesce(CASE WHEN pg_postmaster_start_time() = $2
		AND pg_stat_get_bgwriter_stat_reset_time() < $3 THEN pg_xact_status($1::text::xid8) END, '')`
	// endAbandoned ends a session that never received the COMMIT. A session that waits for a standby is not ended.
	endAbandoned = `SELECT pg_terminate_backend(pid, 1000) FROM pg_stat_activity
		WHERE backend_xid = $1::text::xid8::xid AND state = 'idle in transaction'`
)

func (s *Settler) hasCommitted(ctx context.Context, tx pgx.Tx, t transactionID, part []outbox.Outcome) (bool, error) {
	status, err := postgres.Get[string](ctx, tx, "read its status", statusQuery, t.xid, t.serverStart, t.began)
	switch {
	case err != nil:
		return false, err
	case status == "":
		return s.hasRowsOf(ctx, tx, t, part)
	case status == "in progress":
		return false, errors.Join(errors.New("the transaction is still in progress"),
			postgres.Exec(ctx, tx, "end it", endAbandoned, t.xid))
	}
	return status == "committed", nil
}

// hasRowsOf reports whether a dead letter or a log entry of the outcomes was written by the transaction.
func (s *Settler) hasRowsOf(ctx context.Context, tx pgx.Tx, t transactionID, part []outbox.Outcome) (bool, error) {
	var ids, commits []string
	var indexes []int64
	for _, o := range part {
		at := o.Event.Position
		ids, commits, indexes = append(ids, o.Event.ID), append(commits, at.Commit.String()), append(indexes, int64(at.Index))
	}
	return postgres.Get[bool](ctx, tx, "find its rows", postgres.Expand(s.options.Schema, `SELECT EXISTS (
		SELECT FROM unnest($2::text[], $3::text[], $4::bigint[]) AS o (id, lsn, index), LATERAL (
			SELECT xmin AS writer FROM {schema}.dead_letters WHERE outbox_id = o.id
			UNION ALL SELECT xmin FROM {schema}.deliveries
				WHERE commit_lsn = o.lsn::pg_lsn AND tx_index = o.index AND outbox_id = o.id
			OFFSET 0) r -- OFFSET keeps the lookups by index
		WHERE r.writer = $1::text::xid8::xid)`), t.xid, ids, commits, indexes)
}
