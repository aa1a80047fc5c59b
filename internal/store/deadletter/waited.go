package deadletter

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Most events of an outage are parked without an attempt, and delivered by their first. The row of such a letter says
// nothing that the delivery log doesn't, so it can be deleted. An update writes its payload to the WAL again. But
// users' programs may wait for the state DELIVERED, so parking.keep_delivered decides.
//
// A letter stays if it has failed, was delayed, or belongs to a retry or a replay, which count their letters.
//
// A letter that has waited for its payload version, and that its filter then excludes, was never a delivery. It goes
// whatever the setting.

// deleteWaited compares event, recipient and commit time besides the id, for the same reason as table.update.
const deleteWaited = `WITH changed AS (DELETE FROM {schema}.dead_letters d
		USING unnest($1::bigint[], $2::text[], $3::text[], $4::timestamptz[]) AS u (id, event, recipient, committed_at)
		WHERE d.id = ANY (ARRAY[u.id]) AND coalesce(d.outbox_id = u.event AND {recipient of d} = u.recipient
			AND d.committed_at = u.committed_at AND d.state = 'SCHEDULED' AND d.attempt_count = 0, false)
			AND num_nonnulls(d.replay_id, d.retry_id, d.deliver_at, d.kind) = 0
		RETURNING d.id),
	ended AS (` + endClaims + `)
	SELECT id, true FROM changed`

// deleteWaited deletes the letters of a batch that have only waited, and sets LetterDeleted in each outcome. It returns
// the ids of these letters.
func (q *Queue) deleteWaited(ctx context.Context, tx pgx.Tx, batch []outbox.Outcome) (map[int64]bool, error) {
	var ids []int64
	var events, recipients []string
	var commits []time.Time
	for i := range batch {
		o := &batch[i]
		o.LetterDeleted = false // An earlier transaction for the batch may have failed.
		isFirstAttempt := o.Result == outbox.Delivered && o.Tries == 1 && q.mayDelete(o)
		if o.Kind.HasLetter() && (isFirstAttempt || o.Result == outbox.Unmatched) {
			ids, events = append(ids, o.LetterID), append(events, o.Event.ID)
			recipients, commits = append(recipients, o.Recipient()), append(commits, o.Event.CommitTime)
		}
	}
	if len(ids) == 0 {
		return nil, nil
	}
	deleted, err := postgres.Map[int64, bool](ctx, tx, "delete delivered dead letters", q.sql(deleteWaited),
		ids, events, recipients, commits)
	for i := range batch {
		batch[i].LetterDeleted = deleted[batch[i].LetterID]
	}
	return deleted, err
}

func (q *Queue) mayDelete(o *outbox.Outcome) bool {
	return q.leader.MayDelete != nil && o.Destination != outbox.InboxQueue && q.leader.MayDelete(o.Event.Outbox)
}
