package inbox

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/sql"
)

// Database is a connection pool to the inbox's database, such as a *pgxpool.Pool.
type Database interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
	Begin(ctx context.Context) (pgx.Tx, error)
}

// Tables name the tables of the inbox.
type Tables struct {
	Inbox  pgx.Identifier // It has the schema and the name.
	Schema string         // Schema has the relay's own tables, and is cdc_relay by default.
}

func (t Tables) schema() string { return cmp.Or(t.Schema, "cdc_relay") }

// States returns the name of the table with the states of entities.
func (t Tables) States() pgx.Identifier { return pgx.Identifier{t.schema(), "entity_states"} }

// TenantStates returns the name of the table with the states of the entities that belong to tenants.
func (t Tables) TenantStates() pgx.Identifier { return pgx.Identifier{t.schema(), "tenant_states"} }

// Variants returns the name of the table with the variants of events.
func (t Tables) Variants() pgx.Identifier { return pgx.Identifier{t.schema(), "inbox_variants"} }

// SQL returns the statements that create the missing tables, columns and indexes.
func (t Tables) SQL() (string, error) {
	index := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' || r == '_' {
			return r
		}
		return '_'
	}, strings.ToLower(t.Inbox[len(t.Inbox)-1]))
	return sql.Inbox(t.Inbox.Sanitize(), index[:min(len(index), 50)], postgres.Expand(t.schema(), "{schema}"))
}

// probe returns a statement that fails if a table or column is missing.
func (t Tables) probe() string {
	return `SELECT i.id, i.partner_name, i.partner_event_id, i.payload, i.signature_verified, i.status, i.received_at,
			i.processed_at, i.seq, i.event_type, i.entity_key, i.body, i.body_sha256, i.headers, i.outcome, i.attempts,
			i.next_attempt_at, i.claimed_until, i.deferred_since, i.defer_count, i.replay_count, i.last_error, i.history,
			i.duplicate_count, i.last_seen_at, i.flagged, s.machine, s.entity_key, s.state, s.updated_at
		FROM ` + t.Inbox.Sanitize() + ` i, ` + t.States().Sanitize() + ` s LIMIT 0`
}

// IsMigrated reports whether all required tables and columns exist. The role needs the privilege to read them.
func IsMigrated(ctx context.Context, db Database, t Tables) (bool, error) {
	_, err := db.Exec(ctx, t.probe())
	switch postgres.Code(err) {
	case pgerrcode.UndefinedTable, pgerrcode.UndefinedColumn, pgerrcode.InvalidSchemaName:
		return false, nil
	}
	return err == nil, postgres.Failed("check the inbox tables", err)
}

// CheckSchema returns an error if an existing table can't store events, which can happen if Migrate didn't create it.
// It writes nothing: the server only plans the INSERT.
func CheckSchema(ctx context.Context, db Database, t Tables) error {
	sample := incoming{row: uuid.Nil.String(), id: "id", payload: "{}"}
	insert, args := newStore(db, t).insertion(arrival{partner: &partner{}, header: "{}", events: []incoming{sample}})
	return postgres.Exec(ctx, db, t.Inbox.Sanitize()+" can't store events", `EXPLAIN `+insert, args...)
}

// Migrate creates the missing tables, columns and indexes. If none is missing, it changes and locks nothing, and
// needs no privileges but to read them. In an existing inbox, it leaves out the tables of variants and of
// tenants' states if the role may not create them; see CheckStates.
func Migrate(ctx context.Context, db Database, t Tables) error {
	migrated, err := IsMigrated(ctx, db, t)
	if err != nil {
		return err
	}
	if migrated {
		return addTables(ctx, db, t)
	}
	statements, err := t.SQL()
	if err != nil {
		return err
	}
	existing := `SELECT oid FROM pg_class WHERE oid = to_regclass(` + catalog.Literal(t.Inbox.Sanitize()) + `)`
	err = execMigration(ctx, db, postgres.LockSQL(existing, "ACCESS EXCLUSIVE")+statements)
	return postgres.Failed("create the inbox", err)
}

// addTables creates the tables that an existing inbox may lack, if the role may do so.
func addTables(ctx context.Context, db Database, t Tables) error {
	schema := postgres.Expand(t.schema(), "{schema}")
	variants, err := sql.InboxVariants(t.Inbox.Sanitize(), schema)
	if err != nil {
		return err
	}
	states, err := sql.InboxTenantStates(schema)
	if err != nil {
		return err
	}
	if err := addTable(ctx, db, t.Variants(), variants); err != nil {
		return err
	}
	return addTable(ctx, db, t.TenantStates(), states)
}

func addTable(ctx context.Context, db Database, table pgx.Identifier, statements string) error {
	exists, err := postgres.Get[bool](ctx, db, "look for "+table.Sanitize(), `SELECT EXISTS (SELECT FROM pg_class c
		JOIN pg_namespace n ON n.oid = c.relnamespace WHERE n.nspname = $1 AND c.relname = $2)`, table[0], table[1])
	if exists || err != nil {
		return err
	}
	err = execMigration(ctx, db, statements)
	switch postgres.Code(err) {
	case pgerrcode.InsufficientPrivilege, pgerrcode.ReadOnlySQLTransaction:
		return nil
	}
	return postgres.Failed("create "+table.Sanitize(), err)
}

func execMigration(ctx context.Context, db Database, statements string) error {
	return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		// Without the lock, two processes that start at once would both create a table.
		if _, err := tx.Exec(ctx, `SELECT pg_advisory_xact_lock($1)`, int64(migrateLock)); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, postgres.LimitBlocking+statements)
		return err
	})
}

const migrateLock = 0x6364632f // "cdc/"

// Status is the status of a stored event.
type Status string

// The statuses of a stored event.
const (
	Pending     Status = "PENDING"
	Deferred    Status = "DEFERRED" // The event is retried when its entity changes, and at intervals.
	Processed   Status = "PROCESSED"
	Quarantined Status = "QUARANTINED" // All attempts failed; an operator retries or discards the event.
)

// Statuses lists all statuses.
func Statuses() []Status { return []Status{Pending, Deferred, Processed, Quarantined} }

// Outcomes lists the outcomes of processed events.
func Outcomes() []string {
	return []string{string(Applied), string(stale), string(Rejected), "DISCARDED", "ERASED"}
}

// Event is a stored event, as a Handler gets it.
type Event struct {
	ID         string // ID identifies the row, and serves as the idempotency key.
	Partner    string
	EventID    string // EventID is the id that the partner has given the event.
	Type       string
	EntityKey  string
	Payload    []byte // Payload is JSON, as Postgres formats it.
	Body       []byte // Body has the raw bytes of the request.
	Verified   bool
	ReceivedAt time.Time
	Attempt    int // The first attempt is 1.
	// Replay is 0 unless the event was applied before and an operator replays it. All attempts of one replay have the
	// same number, and a later replay has a higher one.
	Replay int

	// Header and Query are those of the request, without credentials. Most partners sign neither.
	Header http.Header
	Query  string // Query is encoded, as url.ParseQuery takes it.

	Tenant string // Tenant is the partner's shop, account or installation, or "". See Partner.TenantKey.

	sentBody []byte // It is the body from before a correction, which the signature in Header covers; else nil.
}

// Verdict is a Handler's decision on an event.
type Verdict string

// The verdicts of a Handler.
const (
	Applied  Verdict = "APPLIED"
	TooEarly Verdict = "DEFERRED" // The event is deferred, and attempted again later.
	Rejected Verdict = "REJECTED" // The event can never be applied.
)

// Answer is a Handler's verdict, with a reason that operators see.
type Answer struct {
	Verdict Verdict
	Reason  string
}

// Handler applies an event. Its changes through tx are committed together with the event's status, or not at
// all. If it returns an error other than a *ThrottledError, the attempt has failed and is retried later. It may be
// called from several goroutines, but never concurrently for one entity. With ProcessorOptions.NoTransaction, tx is
// nil, and calls can repeat or overlap if a worker loses its lease.
type Handler interface {
	Handle(ctx context.Context, tx pgx.Tx, e Event) (Answer, error)
}
