// Package installed gives a test a database as `cdc-relay init` leaves it, with the relay's tables, the outbox, the
// publication and the slot.
package installed

import (
	"context"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// Schema is the schema of the relay's tables.
const Schema = "cdc_relay"

// Installed is the database of one test. The slot and the publication have the database's name.
type Installed struct {
	*database.Database
	Pool    *postgres.Pool
	Options provision.Options
}

// Empty returns an empty database, with the options to install into it.
func Empty(t testing.TB) *Installed {
	t.Helper()
	return EmptyIn(t, database.New(t))
}

// EmptyIn is Empty for a database that the test has created.
func EmptyIn(t testing.TB, db *database.Database) *Installed {
	t.Helper()
	i := &Installed{Database: db}
	i.Pool = i.Database.Pool(t)
	i.Options = provision.Options{
		Schema: Schema, BaseSlot: i.Name, BasePublication: i.Name, Use: provision.Use{Relay: true},
		Table: outboxtable.Table{
			Name: catalog.Name{Schema: "public", Table: "outbox_events"}, Marked: true, Forgotten: time.Hour,
			Columns: outbox.Columns{
				ID: "id", AggregateType: "aggregate_type", AggregateID: "aggregate_id", EventType: "event_type",
				Payload: "payload", CreatedAt: "created_at", ProcessedAt: "processed_at",
			},
		},
	}
	return i
}

// New returns a database that is ready.
func New(t testing.TB) *Installed {
	t.Helper()
	i := EmptyIn(t, database.Prepared(t, migrate))
	if err := Init(t.Context(), i.Pool, i.Options, func(provision.Step) {}); err != nil {
		t.Fatal(err)
	}
	return i
}

// migrate creates the relay's tables, which takes longer than the rest of most tests.
func migrate(url string) error {
	ctx := context.Background()
	server, err := postgres.New(postgres.Options{URL: url})
	if err != nil {
		return err
	}
	pool, err := server.Pool(ctx, postgres.PoolOptions{Size: 1})
	if err != nil {
		return err
	}
	defer pool.Close()
	err = provision.InitTables(ctx, pool, provision.Options{Schema: Schema}, func(provision.Step) {})
	return err
}

// Table describes the outbox for code that reads its rows.
func (i *Installed) Table() outboxtable.Table { return i.Options.Table }

// Insert writes outbox rows of one transaction, n for each aggregate, and returns their ids
// in the order of their insertion.
func (i *Installed) Insert(t testing.TB, eventType string, n int, aggregates ...string) (ids []string) {
	t.Helper()
	for range n {
		for _, aggregate := range aggregates {
			ids = append(ids, database.One[string](t, i.Database, `INSERT INTO outbox_events (id, aggregate_type, aggregate_id,
				event_type, payload)
				VALUES (gen_random_uuid(), 'order', md5($1)::uuid, $2, '{}') RETURNING id::text`, aggregate, eventType))
		}
	}
	return ids
}

// Init creates what the options describe. It creates the slot by SQL, without a backlog or a saved state.
func Init(ctx context.Context, pool *postgres.Pool, o provision.Options, report func(provision.Step)) error {
	if err := provision.Prepare(ctx, pool, o, report); err != nil {
		return err
	}
	return provision.CreateSlot(ctx, pool, o, func(bool) error {
		_, err := pool.Exec(ctx, `SELECT pg_create_logical_replication_slot($1, 'pgoutput')`, o.Slot())
		return err
	}, report)
}
