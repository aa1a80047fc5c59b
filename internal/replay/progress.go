package replay

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

func (s *Store) start(ctx context.Context, id string) error {
	return s.transition(ctx, id, `state = 'RUNNING', started_at = coalesce(started_at, now())`)
}

func (s *Store) finish(ctx context.Context, id string) error {
	return s.transition(ctx, id, `state = 'DONE', ended_at = now()`)
}

func (s *Store) fail(ctx context.Context, id, reason string) error {
	return s.transition(ctx, id, `state = 'FAILED', reason = $2, ended_at = now()`, reason)
}

func (s *Store) transition(ctx context.Context, id, set string, args ...any) error {
	_, err := s.o.Database.Exec(ctx, `UPDATE `+s.replays+` SET `+set+
		` WHERE id = $1 AND state IN ('QUEUED', 'RUNNING')`, append([]any{id}, args...)...)
	if err != nil {
		return fmt.Errorf("record the state of replay %s: %w", id, err)
	}
	return nil
}

// save stores the cursor. It returns how many events are parked, and whether the job is still running.
func (s *Store) save(ctx context.Context, id string, at cursor, skipped int64) (parked int64, running bool, err error) {
	err = s.o.Database.QueryRow(ctx, `UPDATE `+s.replays+`
		SET cursor_lsn = $2::text::pg_lsn, cursor_index = $3, cursor_destination = $4,
			skipped = skipped + $5, cursor_system = $6
		WHERE id = $1 AND state = 'RUNNING' RETURNING parked`,
		id, at.lsn, at.index, at.recipient, skipped, at.system).Scan(&parked)
	if errors.Is(err, pgx.ErrNoRows) {
		return 0, false, nil
	}
	if err != nil {
		return 0, false, fmt.Errorf("save the cursor of replay %s: %w", id, err)
	}
	return parked, true, nil
}

// Record counts the outcomes of jobs: a checkpoint.Recorder.
func (s *Store) Record(ctx context.Context, tx pgx.Tx, batch []outbox.Outcome) error {
	counts := make(map[string]struct{ delivered, parked, dead, skipped int64 })
	for _, o := range batch {
		if o.ReplayID == "" {
			continue
		}
		count := counts[o.ReplayID]
		parkedBefore := o.LetterID != 0
		if parkedBefore && o.Fate != outbox.Scheduled {
			count.parked--
		}
		switch {
		case o.Fate == outbox.Delivered:
			count.delivered++
		case o.Fate == outbox.Scheduled && !parkedBefore:
			count.parked++
		case o.Fate == outbox.Dead:
			count.dead++
		case o.Fate == outbox.Unmatched:
			count.skipped++
		}
		counts[o.ReplayID] = count
	}
	for id, n := range counts {
		_, err := tx.Exec(ctx, `UPDATE `+s.replays+
			` SET delivered = delivered + $2, parked = parked + $3, dead = dead + $4, skipped = skipped + $5 WHERE id = $1`,
			id, n.delivered, n.parked, n.dead, n.skipped)
		if err != nil {
			return fmt.Errorf("count outcomes of replay %s: %w", id, err)
		}
	}
	return nil
}
