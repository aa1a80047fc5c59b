package deadletter

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// eachRecipient begins a statement in which each has the recipients that have something scheduled. It costs one look
// at an index for each recipient, however much is parked.
const eachRecipient = `WITH RECURSIVE each (recipient) AS (
	(SELECT {recipient of d} FROM {letters} d WHERE d.state = 'SCHEDULED' AND d.next_attempt_at IS NOT NULL
		ORDER BY {recipient of d} LIMIT 1)
	UNION ALL SELECT (SELECT {recipient of d} FROM {letters} d
	WHERE d.state = 'SCHEDULED' AND d.next_attempt_at IS NOT NULL
		AND {recipient of d} > each.recipient ORDER BY {recipient of d} LIMIT 1) FROM each WHERE each.recipient IS NOT NULL) `

// endedRecipients finds the recipients that get nothing more of what was committed before a position: destinations that
// were disabled at @until, and those that no longer exist, for which the position is behind all others.
const endedRecipients = eachRecipient + `SELECT each.recipient, e.at, e.reason, e.static FROM each
	LEFT JOIN {destinations} r ON r.id = each.recipient
	CROSS JOIN LATERAL (
		SELECT v.commit_lsn::text AS at, concat_ws(': ', 'the destination is disabled',
		nullif(v.definition ->> 'state_reason', '')) AS reason, false AS static
			FROM (SELECT * FROM {destination_versions} v WHERE v.name = r.name AND v.commit_lsn < @until::text::pg_lsn
				ORDER BY v.commit_lsn DESC, v.change_id DESC LIMIT 1) v
			WHERE v.definition ->> 'id' = r.id AND v.definition ->> 'state' = 'DISABLED'
		UNION ALL SELECT 'FFFFFFFF/FFFFFFFF', CASE WHEN d.static THEN 'the config has no such destination any more'
				ELSE 'the destination was removed, or belongs to another tenant now' END, d.static
			FROM (SELECT coalesce(d.destination_id, '') = '' AS static FROM {letters} d
				WHERE {recipient of d} = each.recipient AND d.state = 'SCHEDULED' AND d.next_attempt_at IS NOT NULL LIMIT 1) d
			WHERE r.id IS NULL) e`

type endedRecipient struct {
	Recipient, At, Reason string
	Static                bool
}

// Abandon marks as DEAD what is parked for destinations that no longer exist, and what was committed before a
// destination was disabled. Of the latter it reads the state at a position up to which the slot has confirmed, so that
// nothing from before can still be parked. exists is called with the names of static destinations. Abandon returns
// the number of dead letters.
func (s *Store) Abandon(ctx context.Context, until string, exists func(name string) bool) (total int, err error) {
	ended, err := postgres.Select(ctx, s.Database, "find orphaned parked events", pgx.RowToStructByPos[endedRecipient],
		s.sql(endedRecipients), pgx.NamedArgs{"until": until})
	if err != nil {
		return 0, err
	}
	for _, e := range ended {
		if e.Static && exists(e.Recipient) {
			continue
		}
		for n := abandonBatch; n == abandonBatch; total += n {
			if n, err = s.abandon(ctx, e); err != nil {
				return total, fmt.Errorf("abandon what is parked for %s: %w", e.Recipient, err)
			}
		}
	}
	return total, nil
}

// abandonBatch bounds a transaction, in which nothing else may change lanes.
const abandonBatch = 5000

func (s *Store) abandon(ctx context.Context, e endedRecipient) (n int, err error) {
	err = s.alone(ctx, func(tx pgx.Tx) error {
		n, err = s.updateLanes(ctx, tx, `state = 'DEAD', reason = @reason, next_attempt_at = NULL`,
			`ARRAY(SELECT e.id FROM {letters} e WHERE {recipient of e} = @recipient AND e.state = 'SCHEDULED'
				AND e.commit_lsn < @at::text::pg_lsn LIMIT @limit)`,
			pgx.NamedArgs{"recipient": e.Recipient, "at": e.At, "reason": e.Reason, "limit": abandonBatch})
		return err
	})
	return n, err
}

// Relabel gives what is parked or dead for a dynamic destination its present name.
func (s *Store) Relabel(ctx context.Context, id, name string) error {
	return s.exec(ctx, "rename dead letters", `UPDATE {letters} d SET destination = @name
		WHERE {recipient of d} = @id AND d.destination_id = @id AND d.state IN ('SCHEDULED', 'DEAD')
			AND d.destination <> @name`, pgx.NamedArgs{"id": id, "name": name})
}
