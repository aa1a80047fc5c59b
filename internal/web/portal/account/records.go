package account

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/store/replay"
)

// position identifies a delivery among those of its endpoint, and orders them by their commits.
type position struct {
	System int32
	outbox.Position
}

const positionFormat = "%d-%x-%d"

func (p position) String() string {
	return fmt.Sprintf(positionFormat, p.System, uint64(p.Commit), p.Index)
}

func parsePosition(id string) (p position, ok bool) {
	_, err := fmt.Sscanf(id, positionFormat, &p.System, (*uint64)(&p.Commit), &p.Index)
	return p, err == nil && p.String() == id
}

// args returns the arguments of {endpoint} and {given}.
func (p position) args(endpoint string) pgx.NamedArgs {
	return pgx.NamedArgs{"endpoint": endpoint, "system": p.System, "lsn": p.Commit.String(), "index": int64(p.Index)}
}

// record is the latest state of a delivery: its newest dead letter or, without one, its entry in the delivery log.
type record struct {
	position
	replay.Logged
	LetterID  int64 // It is 0 for an entry of the log.
	State     deadletter.State
	EventType string // The log doesn't have it.
	Attempts  int
	Last      *outbox.Attempt
	Next      *time.Time
	InFlight  *time.Time // It is when the event was parked during an unfinished attempt, or nil.
}

// selectRecords reads both tables backwards by their indexes. OFFSET 0 keeps each NOT EXISTS a lookup for one row: as
// a join it may read and sort the whole history of the endpoint. A recovery logs a dead letter at a new position,
// which the last condition hides.
const selectRecords = `SELECT system_id, commit_lsn::text AS lsn, tx_index, coalesce(outbox, ''), outbox_id,
		coalesce(stamp, ''), committed_at, id, state, coalesce(event_type, ''), attempt_count, last, next_attempt_at,
		in_flight
	FROM ((SELECT {position}, outbox, outbox_id, stamp, committed_at, id, state, event_type, attempt_count,
				attempts -> -1 AS last, next_attempt_at, CASE WHEN {slow attempt} THEN created_at END AS in_flight
			FROM {recent letters} d WHERE {endpoint} AND {letter matches} AND @state IN ('', state)
				AND (deliver_at > now()) IS NOT TRUE AND state <> 'DELAYED'
				AND NOT EXISTS (SELECT FROM {schema}.dead_letters l WHERE {same} AND l.id > d.id OFFSET 0)
			ORDER BY {newest} LIMIT @limit)
		UNION ALL (SELECT {position}, outbox, outbox_id, stamp, {committed}, 0, 'DELIVERED', '',
				attempts, {logged attempt}, NULL, NULL
			FROM {recent log} d WHERE {endpoint} AND {entry matches} AND @state IN ('', 'DELIVERED')
				AND NOT EXISTS (SELECT FROM {schema}.dead_letters l WHERE {same} OFFSET 0)
				AND NOT EXISTS (SELECT FROM {schema}.deliveries l WHERE {same} AND l.delivered_at < d.delivered_at OFFSET 0)
				AND (d.replay_id IS NULL OR NOT EXISTS (SELECT FROM {schema}.dead_letters l WHERE l.outbox_id = d.outbox_id
					AND (l.destination_id, l.replay_id, l.outbox) IS NOT DISTINCT FROM (d.destination_id, d.replay_id, d.outbox)
					OFFSET 0))
			ORDER BY {newest} LIMIT @limit)) d
	ORDER BY {newest} LIMIT @limit`

// selectAttempts reads the attempts of one delivery. The log has only the last attempt of each success, and a dead
// letter that was delivered has that, too.
const selectAttempts = `SELECT attempt FROM (
		SELECT jsonb_array_elements(attempts) AS attempt FROM {schema}.dead_letters d
			WHERE {endpoint} AND ({position}) = {given}
		UNION ALL SELECT {logged attempt} FROM {schema}.deliveries d WHERE {endpoint} AND ({position}) = {given}
			AND NOT EXISTS (SELECT FROM {schema}.dead_letters l WHERE {same}
				AND l.state = 'DELIVERED' AND l.replay_id IS NOT DISTINCT FROM d.replay_id)) a
	ORDER BY (attempt ->> 'at')::timestamptz DESC LIMIT 100`

// newExpander has the placeholders of the portal's statements. The repeated test for an empty id lets Postgres use the
// partial indexes.
func newExpander(schema string) postgres.Expander {
	return postgres.NewExpander(schema,
		"{endpoint}", "d.destination_id = @endpoint AND d.destination_id <> ''",
		"{position}", "d.system_id, d.commit_lsn, d.tx_index",
		"{given}", "(@system::integer, @lsn::text::pg_lsn, @index::bigint)",
		"{newest}", "d.system_id DESC, d.commit_lsn DESC, d.tx_index DESC",
		"{slow attempt}", deadletter.SlowAttemptSQL,
		"{committed}", outboxtable.CommittedAt("d"),
		"{logged attempt}", "jsonb_build_object('at', d.delivered_at, 'status', d.status_code)",
		"{same}", `l.destination_id = d.destination_id AND l.destination_id <> ''
			AND (l.system_id, l.commit_lsn, l.tx_index) = (d.system_id, d.commit_lsn, d.tx_index)`,
	)
}

// records returns the deliveries that meet a condition, newest first. Unless window is "", it reads only the newest
// @window + 1 rows of each table that meet that condition. A lower bound on the position wouldn't end the index scan.
func (a Account) records(ctx context.Context, window, condition string, args pgx.NamedArgs) ([]record, error) {
	recent := func(table string) string {
		if window == "" {
			return table
		}
		return `(SELECT d.* FROM ` + table + ` d WHERE {endpoint} AND ` + window + `
			ORDER BY {newest} FETCH FIRST (@window::bigint + 1) ROWS WITH TIES)`
	}
	statement := a.sql(selectRecords,
		"{recent letters}", recent("{schema}.dead_letters"), "{recent log}", recent("{schema}.deliveries"),
		"{letter matches}", strings.ReplaceAll(condition, "{time}", "d.committed_at"),
		"{entry matches}", strings.ReplaceAll(condition, "{time}", "{committed}"),
	)
	return postgres.Select(ctx, a.o.Database, "read deliveries", pgx.RowToStructByPos[record], statement, args)
}

func (a Account) record(ctx context.Context, endpoint, id string) (record, error) {
	at, ok := parsePosition(id)
	if !ok {
		return record{}, ErrNotFound
	}
	args := at.args(endpoint)
	args["state"], args["limit"] = "", 1
	found, err := a.records(ctx, "", "({position}) = {given}", args)
	if err != nil || len(found) == 0 {
		return record{}, cmp.Or(err, ErrNotFound)
	}
	return found[0], nil
}

// own replaces the events of other tenants by nil, because an outbox row can change its tenant after the delivery.
func (a Account) own(events []*outbox.Event, err error) ([]*outbox.Event, error) {
	for i, e := range events {
		if e != nil && e.Tenant != a.grant.Tenant {
			events[i] = nil
		}
	}
	return events, err
}

// event returns the event of a delivery; nil if it is no longer stored.
func (a Account) event(ctx context.Context, r record) (*outbox.Event, error) {
	if r.LetterID != 0 {
		return a.o.Letters.Event(ctx, r.LetterID)
	}
	events, err := a.own(a.o.Replays.LoggedEvents(ctx, []replay.Logged{r.Logged}))
	if err != nil || events[0] == nil {
		return nil, err
	}
	e := events[0]
	e.System, e.Position, e.CommitTime = r.System, r.Position, r.CommittedAt
	return e, nil
}
