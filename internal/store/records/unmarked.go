package records

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
)

// The wait between two attempts to mark a row doubles from the first to the longest.
const firstMarkWait, longestMarkWait = time.Second, time.Minute

// NoteUnmarked saves delivered rows whose table has refused the mark.
func (w Writer) NoteUnmarked(ctx context.Context, t outboxtable.Table, ids, reasons, stamps []string) error {
	// The conflicting row may be about an earlier outbox row with the same id.
	return w.exec(ctx, "save rows that could not be marked", `INSERT INTO {schema}.unmarked AS u
		(outbox_id, outbox, stamp, reason, since, next_attempt_at)
		SELECT `+t.Key("n.id")+`, nullif($4, ''), nullif(n.stamp, ''), n.reason, now(),
			now() + make_interval(secs => $3)
		FROM unnest($1::text[], $2::text[], $5::text[]) AS n (id, reason, stamp)
		ON CONFLICT (outbox_id) DO UPDATE SET reason = excluded.reason, stamp = excluded.stamp`,
		ids, reasons, firstMarkWait.Seconds(), t.Outbox, stamps)
}

// NoteMarkAttempts postpones the rows that were refused again, and deletes those whose reason is "".
func (w Writer) NoteMarkAttempts(ctx context.Context, keys, reasons []string) error {
	return w.exec(ctx, "save the attempts at unmarked rows",
		`WITH tried AS (SELECT * FROM unnest(@keys::text[], @reasons::text[]) AS t (key, reason)),
			marked AS (DELETE FROM {schema}.unmarked u USING tried t WHERE u.outbox_id = t.key AND t.reason = '')
		UPDATE {schema}.unmarked u SET reason = t.reason, attempts = u.attempts + 1,
			next_attempt_at = now() + make_interval(secs => least(@longest, @first * power(2, least(u.attempts, 20))))
		FROM tried t WHERE u.outbox_id = t.key AND t.reason <> ''`, pgx.NamedArgs{
			"keys": keys, "reasons": reasons, "first": firstMarkWait.Seconds(), "longest": longestMarkWait.Seconds(),
		})
}
