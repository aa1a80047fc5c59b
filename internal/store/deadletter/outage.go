package deadletter

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// outageRetryID is the retry_id of rows that are due because an outage has ended, unless an operator retried them
// before. The value is stored, so it must not change.
const outageRetryID = "recovery"

// Outage is a period, now over, in which a destination was down.
type Outage struct {
	Recipient string
	Since     time.Time // Zero means all failures.
	// UnseenBefore is set if the process has not seen the outage, which may have happened before the process started. A
	// row is then expedited only if it was last updated before UnseenBefore and its last attempt found the destination
	// unreachable. That happens only once, unless an operator has retried the row.
	UnseenBefore time.Time
}

// expediteAtOnce bounds the rows that one statement locks.
const expediteAtOnce = 5000

// foundUnreachable is the condition for a row whose last attempt got no answer about its event. Releases before 0.7.0
// have stored only the status.
const foundUnreachable = `coalesce(d.attempts -> -1 ->> 'failure' <> 'refused',
	coalesce(d.attempts -> -1 ->> 'status', '0') IN ('0', '502', '503', '504'))`

// expedite makes rows due. A row that waits for its schedule keeps its own time, so that a wrong guess about the outage
// brings no event closer to becoming a dead letter. It skips locked rows, which are being claimed or settled.
const expedite = `WITH waiting AS (
		SELECT d.id FROM unnest(@recipients::text[], @since::timestamptz[], @before::timestamptz[])
			AS o (recipient, since, before)
		CROSS JOIN LATERAL (SELECT d.id FROM {schema}.dead_letters d
			WHERE {recipient of d} = o.recipient AND d.state = 'SCHEDULED' AND d.next_attempt_at > @now
			AND NOT ` + isClaimed + ` AND d.reason IN (@scheduled, @circuit, @cut_off) AND {share}
			AND d.updated_at >= o.since AND (o.before IS NULL OR d.updated_at < o.before
				AND d.retry_id IS DISTINCT FROM @retry AND ` + foundUnreachable + `)
			ORDER BY d.next_attempt_at LIMIT @limit FOR UPDATE SKIP LOCKED) d
		LIMIT @limit
	), changed AS (
		UPDATE {schema}.dead_letters d SET ` + setRetried + `,
			scheduled_at = CASE WHEN d.reason = @scheduled THEN ` + ownTime + ` ELSE d.scheduled_at END
		WHERE d.id = ANY (ARRAY(TABLE waiting)) RETURNING 1)
	SELECT count(*) FROM changed`

// Expedite makes the parked events due that wait, because of the outages, for their next attempt or for the circuit.
// The early attempt doesn't count towards the schedule.
func (t *table) Expedite(ctx context.Context, outages []Outage) error {
	ctx = postgres.ByIndex(ctx)
	var recipients []string
	var since []time.Time
	var before []pgtype.Timestamptz
	for _, o := range outages {
		recipients, since = append(recipients, o.Recipient), append(since, o.Since)
		before = append(before, pgtype.Timestamptz{Time: o.UnseenBefore, Valid: !o.UnseenBefore.IsZero()})
	}
	args := pgx.NamedArgs{
		"recipients": recipients, "since": since, "before": before, "now": t.Now(), "limit": expediteAtOnce,
		"scheduled": encodeCode(outbox.ParkedForRetry), "circuit": encodeCode(outbox.ParkedCircuitOpen),
		"cut_off": encodeCode(outbox.ParkedCutOff), "retry": outageRetryID,
	}
	for {
		n, err := postgres.Get[int](ctx, t.Database, "make events due after an outage", t.sql(expedite), args)
		if err != nil || n < expediteAtOnce {
			return err
		}
	}
}

const setRetried = `next_attempt_at = @now, retried_at = @now, updated_at = @now, retry_id = coalesce(d.retry_id,
	@retry)`

// EndOutage is called when a user has shown that a destination works again. The destination's waiting events become
// due. One row that was due before counts as retried too, so that relays with an open circuit test the destination at
// once.
func (s *Store) EndOutage(ctx context.Context, recipient string) error {
	ctx = postgres.ByIndex(ctx)
	if err := s.Expedite(ctx, []Outage{{Recipient: recipient}}); err != nil {
		return err
	}
	return s.exec(ctx, "request a test of "+recipient, `UPDATE {schema}.dead_letters d SET `+setRetried+`
		WHERE d.id = (SELECT d.id FROM {schema}.dead_letters d WHERE {recipient of d} = @recipient AND d.state = 'SCHEDULED'
			AND d.next_attempt_at <= @now AND NOT `+isClaimed+`
			ORDER BY d.next_attempt_at LIMIT 1 FOR UPDATE SKIP LOCKED)`,
		pgx.NamedArgs{"recipient": recipient, "now": s.Now(), "retry": outageRetryID})
}

// selectRetried reads only the last minute of the index of due times. A retried letter is due from its retry on.
const selectRetried = `SELECT o.recipient, last.retried_at
	FROM unnest(@recipients::text[], @times::timestamptz[]) AS o (recipient, after) CROSS JOIN LATERAL (
		SELECT d.retried_at FROM {schema}.dead_letters d
		WHERE {recipient of d} = o.recipient AND d.state = 'SCHEDULED' AND {share} AND d.retried_at > o.after
			AND d.next_attempt_at > greatest(o.after, @now::timestamptz - interval '1 minute')
			AND d.next_attempt_at <= @now AND NOT ` + isClaimed + `
		ORDER BY d.next_attempt_at DESC LIMIT 1) last`

// Retried returns, by recipient, when a parked event was last retried, if that was later than after[recipient].
func (q *Queue) Retried(ctx context.Context, after map[string]time.Time) (map[string]time.Time, error) {
	ctx = postgres.ByIndex(ctx)
	var recipients []string
	var times []time.Time
	for recipient, at := range after {
		recipients, times = append(recipients, recipient), append(times, at)
	}
	return postgres.Map[string, time.Time](ctx, q.Database, "look for retried events", q.sql(selectRetried),
		pgx.NamedArgs{"recipients": recipients, "times": times, "now": q.Now()})
}

// ClaimRetried claims the row that was retried last, of those that may be claimed.
func (q *Queue) ClaimRetried(ctx context.Context, r Request) ([]Letter, error) {
	ctx = postgres.ByIndex(ctx)
	return q.claimHeads(ctx, r, `picked AS (SELECT d.* FROM {schema}.dead_letters d
		WHERE `+isClaimable+` AND d.retried_at IS NOT NULL ORDER BY d.next_attempt_at DESC LIMIT 1 FOR UPDATE SKIP LOCKED)`)
}
