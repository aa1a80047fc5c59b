// Package deliverylog lists the deliveries of one destination, the latest events first. Package checkpoint writes the
// log.
//
// Only dynamic destinations have an index in the log, since one for all would slow down every delivery. So the log is
// read backwards in steps of a bounded size, and the caller decides how many steps a request may take.
package deliverylog

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/store/replay"
)

// Position is the place of an event in the order of commits.
type Position struct {
	LSN   int64
	Index int64
}

// End is the position after all events. The zero Position is before all.
var End = Position{LSN: math.MaxInt64}

const positionFormat = "%x-%d"

// String returns a text for ParsePosition.
func (p Position) String() string { return fmt.Sprintf(positionFormat, p.LSN, p.Index) }

// ParsePosition reads a position; "" is End.
func ParsePosition(text string) (p Position, err error) {
	if text == "" {
		return End, nil
	}
	if _, err := fmt.Sscanf(text, positionFormat, &p.LSN, &p.Index); err != nil || p.LSN < 0 || p.String() != text {
		return p, fmt.Errorf("%q is not a position; start at the first page", text)
	}
	return p, nil
}

// Compare orders positions, the earliest first.
func (p Position) Compare(other Position) int {
	return cmp.Or(cmp.Compare(p.LSN, other.LSN), cmp.Compare(p.Index, other.Index))
}

// Entry is a row of the delivery log.
type Entry struct {
	Position
	replay.Logged
	System      int32
	DeliveredAt time.Time
	Attempts    int
	Status      int
	LatencyMS   float64 // It lasts from the commit to the response.
	ReplayID    string
}

// Query selects the deliveries of one destination on the current database system.
type Query struct {
	Name    string
	ID      string // It is "" for a static destination.
	EventID string // It may be "".
	Before  Position
	Limit   int // Deliveries of the same event are not split, so a result may exceed it.
}

// Log reads the delivery log. It is safe for concurrent use.
type Log struct {
	db  postgres.Querier
	sql postgres.Expander
}

// New returns the log in a schema.
func New(db postgres.Querier, schema string) *Log {
	const position = "(d.commit_lsn - '0/0')::bigint, d.tx_index"
	return &Log{db, postgres.NewExpander(schema,
		"{systems}", identity.Same(schema),
		"{recipient}", outbox.RecipientSQL("d")+" = @recipient",
		"{position}", position,
		"{entry}", position+`, coalesce(d.outbox, ''), d.outbox_id, coalesce(d.stamp, ''), `+outboxtable.CommittedAt("d")+`,
			d.system_id, d.delivered_at, d.attempts, coalesce(d.status_code, 0), coalesce(d.latency_ms, 0),
			coalesce(d.replay_id, '')`,
		"{before}", "(d.commit_lsn, d.tx_index) < ('0/0'::pg_lsn + @lsn::bigint, @index::bigint)",
		"{latest}", "ORDER BY d.commit_lsn DESC, d.tx_index DESC",
		"{limit}", "FETCH FIRST (@limit::integer) ROWS WITH TIES",
	)}
}

// stepRows is how many rows of the log one step reads for a static destination, in about 20 ms.
const stepRows = 50_000

const (
	selectStepEnd = `SELECT {position} FROM {schema}.deliveries d WHERE {before} {latest} OFFSET @step LIMIT 1`
	selectStep    = `SELECT {entry} FROM {schema}.deliveries d
		WHERE {before} AND {recipient} AND d.system_id = ANY ({systems})
		AND (d.commit_lsn, d.tx_index) >= ('0/0'::pg_lsn + @end_lsn::bigint, @end_index::bigint) {latest} {limit}`
	// The index of dynamic destinations has its order within each system.
	selectOfDynamic = `SELECT {entry} FROM unnest({systems}) AS s (id), LATERAL (SELECT d.* FROM {schema}.deliveries d
		WHERE d.destination_id = @recipient AND d.destination_id <> '' AND d.system_id = s.id AND {before}
		{latest} {limit}) d {latest} {limit}`
	// OFFSET 0 makes the server use the index of ids.
	selectOfEvent = `SELECT {entry} FROM (SELECT d.* FROM {schema}.deliveries d WHERE d.outbox_id = @event OFFSET 0) d
		WHERE {before} AND {recipient} {latest}, d.delivered_at DESC {limit}`
)

func (q Query) args() pgx.NamedArgs {
	return pgx.NamedArgs{
		"recipient": outbox.Recipient(q.Name, q.ID), "event": q.EventID, "lsn": q.Before.LSN, "index": q.Before.Index,
		"limit": q.Limit, "step": stepRows,
	}
}

// Step returns deliveries before a position, and the position down to which it has read. That is zero at the beginning
// of the log.
func (l *Log) Step(ctx context.Context, q Query) (found []Entry, reached Position, err error) {
	const operation = "read the deliveries of a destination"
	args, statement := q.args(), selectStep
	switch {
	case q.EventID != "":
		statement = selectOfEvent
	case q.ID != "":
		statement = selectOfDynamic
	default:
		ends, err := postgres.Select(ctx, l.db, operation, pgx.RowToStructByPos[Position],
			l.sql(selectStepEnd), pgx.QueryExecModeExec, args)
		if err != nil {
			return nil, reached, err
		}
		reached = cmp.Or(ends...)
		args["end_lsn"], args["end_index"] = reached.LSN, reached.Index
	}
	// The statements are not prepared: their plans depend on the positions.
	found, err = postgres.Select(ctx, l.db, operation, func(row pgx.CollectableRow) (e Entry, err error) {
		return e, row.Scan(&e.LSN, &e.Index, &e.Outbox, &e.ID, &e.Stamp, &e.CommittedAt,
			&e.System, &e.DeliveredAt, &e.Attempts, &e.Status, &e.LatencyMS, &e.ReplayID)
	}, l.sql(statement), pgx.QueryExecModeExec, args)
	if len(found) >= q.Limit {
		reached = found[len(found)-1].Position
	}
	return found, reached, err
}

// Undelivered is a row of the dead letters.
type Undelivered struct {
	Position
	LetterID int64
}

// UndeliveredFilter narrows Undelivered.
type UndeliveredFilter struct {
	States      []string
	TypeRegexp  string // It may be "", like AggregateID.
	AggregateID string
}

const selectUndelivered = `SELECT {position}, d.id FROM {schema}.dead_letters d
	WHERE {recipient} AND d.state = ANY (@states::text[]) AND {before} AND @event::text IN ('', d.outbox_id)
		AND (@type::text = '' OR d.event_type ~ @type) AND @aggregate::text IN ('', d.aggregate_id) {latest} {limit}`

// Undelivered returns the rows of the dead letters that belong between the entries of the log, in the same order.
func (l *Log) Undelivered(ctx context.Context, q Query, f UndeliveredFilter) ([]Undelivered, error) {
	args := q.args()
	args["states"], args["type"], args["aggregate"] = f.States, f.TypeRegexp, f.AggregateID
	return postgres.Select(ctx, l.db, "read the undelivered events of a destination", pgx.RowToStructByPos[Undelivered],
		l.sql(selectUndelivered), pgx.QueryExecModeExec, args)
}
