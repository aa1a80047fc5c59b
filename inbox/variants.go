package inbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Variant is a request that had the id of a stored event, but another body or query. No handler gets it: it may be a
// retry with a new counter, as Stripe sends them.
type Variant struct {
	ReceivedAt time.Time       `json:"received_at"`
	Payload    json.RawMessage `json:"payload,omitempty"`
	Headers    json.RawMessage `json:"headers,omitempty"`
}

// maxVariants is how many variants of one event are kept.
const maxVariants = 10

// originalDigest marks the row that is no variant, but the event's own request from before its first correction.
const originalDigest = `'original'::bytea`

// variants is the table of an inbox's variants. Migrate leaves it out if the role may not create it, so everything
// else works without it.
type variants struct {
	schema       string
	table, inbox string // quoted
}

func newVariants(t Tables) variants {
	return variants{schema: t.schema(), table: t.Variants().Sanitize(), inbox: t.Inbox.Sanitize()}
}

// findVariants selects the table c in the schema $1. Unlike to_regclass, it needs no privilege.
const findVariants = `SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
	WHERE n.nspname = $1 AND c.relname = 'inbox_variants'`

// allows reports whether the table exists, and the role has a privilege on it besides SELECT.
func (v variants) allows(ctx context.Context, db Database, privilege string) (bool, error) {
	return postgres.Get[bool](ctx, db, "look for "+v.table, `SELECT EXISTS (`+findVariants+`
		AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')
		AND has_table_privilege(c.oid, $2::text))`, v.schema, privilege)
}

const insertVariants = `WITH arrived AS (
		SELECT DISTINCT ON (1, 2) e.id::uuid, sha256(e.digest || query.bytes) AS digest, e.payload, e.body, e.n
		FROM unnest($3::text[], $4::bytea[], $5::text[], $6::bytea[]) WITH ORDINALITY AS e (id, digest, payload, body, n),
			convert_to(coalesce($2::text::jsonb ->> '` + QueryHeader + `', ''), 'UTF8') AS query (bytes)),
	numbered AS (SELECT a.*, kept.count + row_number() OVER (PARTITION BY a.id ORDER BY a.n) AS number
		FROM arrived a, LATERAL (SELECT count(*), bool_or(digest = a.digest) AS has_it FROM %[1]s
			WHERE event_id = a.id AND digest <> ` + originalDigest + `) kept
		WHERE kept.has_it IS NOT TRUE)
	INSERT INTO %[1]s (inbox, event_id, digest, payload, body, headers)
	SELECT $1::text::regclass, id, digest, coalesce(nullif(payload, ''), convert_from(body, 'UTF8'))::json, body,
		(SELECT $2::text::jsonb)
	FROM numbered WHERE number <= %[2]d ON CONFLICT DO NOTHING`

// keep stores each event as a variant of its row, unless that has it already or has maxVariants.
func (v variants) keep(ctx context.Context, db Database, a arrival) error {
	c := columnsOf(a.events)
	return postgres.Failed("keep the variants of events", pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		// Without the lock, concurrent requests would exceed the limit.
		_, err := tx.Exec(ctx, `SELECT pg_advisory_xact_lock(hashtextextended($1, 0))`, "cdc-relay variants "+a.partner.Name)
		if err == nil {
			_, err = tx.Exec(ctx, fmt.Sprintf(insertVariants, v.table, maxVariants),
				v.inbox, a.header, c.rows, c.digests, c.payloads, c.bodies)
		}
		return err
	}))
}

// of returns the variants of an event, the oldest first.
func (v variants) of(ctx context.Context, db Database, id string) ([]Variant, error) {
	if usable, err := v.allows(ctx, db, "SELECT"); !usable {
		return nil, err
	}
	return postgres.Select(ctx, db, "read the variants", pgx.RowToStructByPos[Variant],
		`SELECT received_at, payload, headers FROM `+v.table+` WHERE event_id = $1::text::uuid AND digest <> `+
			originalDigest+` ORDER BY received_at`, id)
}

// original returns the content that an event had before its first correction; nil if there is none.
func (v variants) original(ctx context.Context, db Database, id string) (*storedContent, error) {
	if usable, err := v.allows(ctx, db, "SELECT"); !usable {
		return nil, err
	}
	var c storedContent
	err := db.QueryRow(ctx, `SELECT payload::text, body, headers::text FROM `+v.table+`
		WHERE event_id = $1::text::uuid AND digest = `+originalDigest, id).Scan(&c.payload, &c.body, &c.headers)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil
	}
	if err != nil {
		return nil, postgres.Failed("read the original of inbound event "+id, err)
	}
	return &c, nil
}

const trimVariants = `WITH batch AS (
		SELECT inbox, event_id FROM %[1]s WHERE event_id > $2::text::uuid ORDER BY event_id LIMIT %[3]d),
	deleted AS (DELETE FROM %[1]s WHERE event_id = ANY (ARRAY(SELECT event_id FROM batch WHERE inbox = $1::text::regclass
		AND coalesce((SELECT i.outcome IS NOT DISTINCT FROM 'ERASED' FROM %[2]s i WHERE i.id = batch.event_id), true)))
		RETURNING 1)
	SELECT (SELECT event_id::text FROM batch ORDER BY batch.event_id OFFSET %[3]d - 1), EXISTS (SELECT FROM deleted)`

// trim deletes the variants of deleted and erased events, whichever program has changed those. It checks batches after
// an event's id for as long as they have any, and returns the id for the next call. nil is the beginning.
func (v variants) trim(ctx context.Context, db Database, after *string) (*string, error) {
	if usable, err := v.allows(ctx, db, "DELETE"); !usable {
		return after, err
	}
	if after == nil {
		after = new(uuid.Nil.String())
	}
	statement := fmt.Sprintf(trimVariants, v.table, v.inbox, trimBatch)
	for found := true; found && after != nil; {
		if err := db.QueryRow(ctx, statement, v.inbox, *after).Scan(&after, &found); err != nil {
			return nil, fmt.Errorf("trim the variants of inbound events: %w", err)
		}
	}
	return after, nil
}
