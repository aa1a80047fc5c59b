package deadletter

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// RetryState says whether a retry of dead letters could schedule all that it had selected.
type RetryState string

// The states of a retry.
const (
	RetryStarted     RetryState = "STARTED" // The states of the retry's letters show its progress.
	RetryInterrupted RetryState = "INTERRUPTED"
	RetryFailed      RetryState = "FAILED"
)

// RetryRecord is the row of one retry in the table retries. Replay and Retry count their letters in it.
type RetryRecord struct {
	State  RetryState
	Reason string // why the retry has failed
	Total  int64  // A later retry may have taken some of these letters, and retention may have deleted others.
}

func (s *Store) countRetried(ctx context.Context, tx pgx.Tx, id string, letters int) error {
	return postgres.Exec(ctx, tx, "count the letters of retry "+id, s.sql(`INSERT INTO {schema}.retries AS r (id, total)
		VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET total = r.total + excluded.total`), id, letters)
}

// StopRetry records that a retry has ended before it had scheduled all its letters.
func (s *Store) StopRetry(ctx context.Context, id string, state RetryState, reason string) error {
	return s.exec(ctx, "record the end of retry "+id, `INSERT INTO {schema}.retries (id, state, reason)
		VALUES (@id, @state, @reason) ON CONFLICT (id) DO UPDATE SET state = excluded.state, reason = excluded.reason`,
		pgx.NamedArgs{"id": id, "state": state, "reason": reason})
}

// RetryRecord returns the record of a retry. A retry without a record has scheduled nothing, or is from release 0.4.0.
func (s *Store) RetryRecord(ctx context.Context, id string) (RetryRecord, error) {
	found, err := postgres.Select(ctx, s.Database, "read retry "+id, pgx.RowToStructByPos[RetryRecord],
		s.sql(`SELECT state, reason, total FROM {schema}.retries WHERE id = $1`), id)
	if err != nil || len(found) == 0 {
		return RetryRecord{State: RetryStarted}, err
	}
	return found[0], nil
}
