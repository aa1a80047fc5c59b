// Package records writes the tables that say how an event has ended: the delivery log, and the records that keep an
// outbox row from being sent after a gap. sql/schema/records.sql describes them, and package unsent interprets them.
//
// A constant that ends in SQL completes another package's statement, so that two tables change together.
package records

import (
	"context"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Writer changes the records in a schema.
type Writer struct {
	db     postgres.Executor
	schema string
}

// In returns a Writer. db is usually a transaction.
func In(db postgres.Executor, schema string) Writer { return Writer{db, schema} }

func (w Writer) exec(ctx context.Context, operation, statement string, args ...any) error {
	return postgres.Exec(ctx, w.db, operation, postgres.Expand(w.schema, statement), args...)
}

// NoteFirstStart records that a relay has started. Later slots are then no first start.
func (w Writer) NoteFirstStart(ctx context.Context) error {
	return w.exec(ctx, "record the first start", `INSERT INTO {schema}.trimmed (what, lsn, at)
		SELECT 'log start', '0/0', now() WHERE NOT EXISTS (SELECT FROM {schema}.trimmed WHERE what = 'log start')
		ON CONFLICT DO NOTHING`)
}

// NoteLogging records whether a stream writes the delivery log. 'log start' is infinity while the log is not written,
// and 'log gap' is when the writing last began again.
func (w Writer) NoteLogging(ctx context.Context, isLogged bool) error {
	return w.exec(ctx, "record whether deliveries are logged", `WITH changed AS (UPDATE {schema}.trimmed
			SET at = CASE WHEN $1 THEN now() ELSE 'infinity' END WHERE what = 'log start' AND isfinite(at) <> $1 RETURNING at)
		INSERT INTO {schema}.trimmed (what, lsn, at) SELECT 'log gap', '0/0', at FROM changed WHERE $1
		ON CONFLICT (what) DO UPDATE SET at = excluded.at`, isLogged)
}

// FollowAdoptedSQL follows the CTE adopted, which has dead letters that have got a destination's id.
const FollowAdoptedSQL = `
	UPDATE {schema}.settled s SET destination_id = a.destination_id FROM adopted a WHERE s.outbox_id = a.outbox_id
		AND s.outbox IS NOT DISTINCT FROM a.outbox AND s.destination = a.destination AND s.state <> 'DELIVERED'`
