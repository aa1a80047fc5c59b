package deadletter

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/listing"
)

// endedRecipients finds the recipients that must not get the events committed before some position. For a destination
// that was disabled at @until, that position is the commit of its version at @until. For a destination that no longer
// exists, it is the highest LSN.
//
// The query steps from recipient to recipient through the index of lanes, and reads one parked event of each. Most
// recipients have a parked event in the index of due times. If not, all parked events of the recipient wait behind dead
// letters, and the query has to scan past these.
const endedRecipients = `WITH RECURSIVE open (recipient) AS (
		SELECT '' WHERE (SELECT id FROM {schema}.dead_letters` + listing.InIndexOrder + `
			WHERE state >= 'SCHEDULED' AND state <= 'SCHEDULED' AND state <> 'DELIVERED' ORDER BY state, id LIMIT 1) > 0
		UNION ALL SELECT (SELECT {recipient of d} FROM {schema}.dead_letters d` + listing.InIndexOrder + `
			WHERE d.state IN ('SCHEDULED', 'DEAD') AND {recipient of d} > open.recipient ORDER BY {recipient of d} LIMIT 1)
		FROM open WHERE open.recipient IS NOT NULL),
	each AS (SELECT open.recipient, d.destination AS name, coalesce(d.destination_id, '') = '' AS static
		FROM open, LATERAL (
			(SELECT d.destination, d.destination_id FROM {schema}.dead_letters d` + listing.InIndexOrder + `
				WHERE {recipient of d} = open.recipient AND d.state = 'SCHEDULED' AND d.next_attempt_at IS NOT NULL
				ORDER BY d.next_attempt_at LIMIT 1)
			UNION ALL (SELECT d.destination, d.destination_id FROM {schema}.dead_letters d` + listing.InIndexOrder + `
				WHERE {recipient of d} = open.recipient AND d.state IN ('SCHEDULED', 'DEAD') AND d.state <> 'DEAD'
				ORDER BY d.lane LIMIT 1)
			LIMIT 1) d WHERE open.recipient <> '')
	SELECT each.recipient, e.name, e.at, e.reason, e.static FROM each
	LEFT JOIN {schema}.destinations r ON r.id = each.recipient
	CROSS JOIN LATERAL (
		SELECT r.name, v.commit_lsn::text AS at, concat_ws(': ', 'the destination is disabled',
		nullif(v.definition ->> 'state_reason', '')) AS reason, false AS static
			FROM (SELECT * FROM {schema}.destination_versions v WHERE v.name = r.name AND v.commit_lsn < @until::text::pg_lsn
				ORDER BY v.change_id DESC LIMIT 1) v
			WHERE v.definition ->> 'id' = r.id AND v.definition ->> 'state' = 'DISABLED'
		UNION ALL SELECT each.name, 'FFFFFFFF/FFFFFFFF',
			CASE WHEN each.static THEN 'the destination was removed from the config'
				ELSE 'the destination was removed, or belongs to another tenant now' END, each.static
			WHERE r.id IS NULL) e`

type endedRecipient struct {
	Recipient, Name, At, Reason string
	Static                      bool
}

// Abandoned is a batch of parked events of one destination that became dead letters.
type Abandoned struct {
	Destination, Reason string
	Events              int
}

// Abandon marks parked events as DEAD if their destination no longer exists, or if they were committed before their
// destination was disabled. It reads the destinations' state at the position until. The slot must have confirmed until,
// so that no earlier event can still become parked.
//
// exists is called with the names of static destinations. Abandon returns the batches that it has marked, even with an
// error.
func (s *Store) Abandon(ctx context.Context, until string, exists func(name string) bool) (all []Abandoned, err error) {
	ended, err := postgres.Select(ctx, s.Database, "find orphaned parked events", pgx.RowToStructByPos[endedRecipient],
		s.sql(endedRecipients), pgx.NamedArgs{"until": until})
	if err != nil {
		return nil, err
	}
	for _, e := range ended {
		if e.Static && exists(e.Recipient) {
			continue
		}
		for n := abandonBatch; n == abandonBatch; {
			n, err = s.abandon(ctx, e)
			if err != nil {
				return all, fmt.Errorf("mark the parked events of %s as dead: %w", e.Recipient, err)
			}
			if n > 0 {
				all = append(all, Abandoned{e.Name, e.Reason, n})
			}
		}
	}
	return all, nil
}

// abandonBatch bounds the rows of one transaction, during which no other transaction may change lanes.
const abandonBatch = 5000

func (s *Store) abandon(ctx context.Context, e endedRecipient) (n int, err error) {
	err = s.withExclusiveLock(ctx, func(tx pgx.Tx) error {
		n, err = s.changeState(ctx, tx, `state = 'DEAD', reason = @reason, next_attempt_at = NULL`,
			`ARRAY(SELECT e.id FROM {schema}.dead_letters e WHERE {recipient of e} = @recipient AND e.state = 'SCHEDULED'
				AND e.commit_lsn < @at::text::pg_lsn LIMIT @limit)`,
			pgx.NamedArgs{"recipient": e.Recipient, "at": e.At, "reason": e.Reason, "limit": abandonBatch})
		return err
	})
	return n, err
}

// Relabel gives a dynamic destination's current name to its rows that can still be sent. The test for an empty id lets
// the planner use the index dead_letters_endpoint.
func (s *Store) Relabel(ctx context.Context, id, name string) error {
	return s.exec(ctx, "rename dead letters", `UPDATE {schema}.dead_letters d SET destination = @name
		WHERE d.destination_id = @id AND d.destination_id <> '' AND d.state <> 'DELIVERED'
			AND d.destination <> @name`, pgx.NamedArgs{"id": id, "name": name})
}
