package deadletter

import (
	"context"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// A letter is claimed while the table claims has a row for it that has not expired. No other process sends the letter
// then. The letters behind it in its lane need no claims, because only the first letter of a lane can be claimed.
//
// For example, Claim returns the letters 1, 2 and 3 of a lane, and inserts a claim for 1. When 1 is delivered, Record
// deletes that claim, and inserts one for 2 with the same end. If the process dies now, the claim expires, and Due
// makes letter 2 due. Neither claiming a letter nor passing the claim to the next letter updates dead_letters, because
// an update would write the payload to the WAL.
//
// Releases up to 0.4.0 claim by an update instead. The trigger note_claim refuses that update for a letter with a
// claim, and otherwise sets claimed_until.
//
// Every statement locks the letter before its claim, so that none deadlocks.

// isClaimed is the condition under which letter d is claimed at the time @now.
//
// The array makes the server read and hash the claims once. The table is mostly empty, so a plan for a lookup would
// scan it for each letter.
const isClaimed = `(d.id IN (SELECT unnest(ARRAY(SELECT letter_id FROM {schema}.claims WHERE until > @now)))
	OR (d.claimed_until > @now AND d.claimed_until = d.next_attempt_at) IS TRUE)`

// isBehind is the condition under which letter d waits for an earlier letter of its lane.
const isBehind = `(d.state = 'SCHEDULED' AND d.lane IS NOT NULL AND d.next_attempt_at IS NULL
	AND NOT ` + isClaimed + `)`

// atServerTime returns a condition for a statement without named parameters.
func atServerTime(condition string) string { return strings.ReplaceAll(condition, "@now", "now()") }

// claimPicked is the end of a statement whose CTE picked has locked some letters. It claims and returns the letters
// that are still free. The check is needed because the statement's snapshot may lack the latest claims.
const claimPicked = `, claimed AS (INSERT INTO {schema}.claims AS c (letter_id, until) SELECT id, @lease FROM picked
		ON CONFLICT (letter_id) DO UPDATE SET until = excluded.until WHERE c.until <= @now RETURNING letter_id)
	SELECT ` + letterColumns + ` FROM picked d WHERE d.id IN (TABLE claimed) ORDER BY d.next_attempt_at, d.id`

// addClaims claims letters that this process has in memory already: ids[i] until until[i].
func (s *Store) addClaims(ctx context.Context, tx pgx.Tx, ids []int64, until []time.Time) error {
	if len(ids) == 0 {
		return nil
	}
	return postgres.Exec(ctx, tx, "claim dead letters", s.sql(`INSERT INTO {schema}.claims (letter_id, until)
		SELECT * FROM unnest($1::bigint[], $2::timestamptz[])
		ON CONFLICT (letter_id) DO UPDATE SET until = excluded.until`), ids, until)
}

// endClaims is the end of a statement whose CTE changed has updated some letters. It deletes their claims.
const endClaims = `DELETE FROM {schema}.claims WHERE letter_id = ANY (ARRAY(SELECT id FROM changed))`

const expireClaims = `WITH expired AS (SELECT letter_id, until FROM {schema}.claims WHERE until <= @now),
	locked AS (SELECT d.id FROM {schema}.dead_letters d WHERE d.id = ANY (ARRAY(SELECT letter_id FROM expired))
		FOR UPDATE SKIP LOCKED),
	ended AS (DELETE FROM {schema}.claims c WHERE c.until <= @now AND (c.letter_id IN (TABLE locked)
		OR NOT EXISTS (SELECT FROM {schema}.dead_letters d WHERE d.id = c.letter_id OFFSET 0)) RETURNING letter_id),
	due AS (UPDATE {schema}.dead_letters d SET next_attempt_at = @now
		WHERE d.id = ANY (ARRAY(TABLE ended)) AND d.state IS NOT DISTINCT FROM 'SCHEDULED' AND d.next_attempt_at IS NULL)
	SELECT min(until) FROM {schema}.claims WHERE letter_id NOT IN (SELECT unnest(ARRAY(TABLE ended)))`

// expireClaims deletes the claims that have expired, and makes their letters due. It returns when the next claim
// expires; zero for never.
func (s *Store) expireClaims(ctx context.Context) (time.Time, error) {
	next, err := postgres.Get[pgtype.Timestamptz](ctx, s.Database, "end expired claims", s.sql(expireClaims),
		pgx.NamedArgs{"now": s.Now()})
	return next.Time, err
}
