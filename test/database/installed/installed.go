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
	"github.com/cdc-relay/cdc-relay/test/database/migrated"
)

// Schema is the schema of the relay's tables.
const Schema = migrated.Schema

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
	return &Installed{Database: db, Pool: db.Pool(t), Options: options(db.Name)}
}

// options returns those of an installation whose slot and publication have a name.
func options(name string) provision.Options {
	return provision.Options{
		Schema: Schema, BaseSlot: name, BasePublication: name, Use: provision.Use{Relay: true},
		Table: outboxtable.Table{
			Name: catalog.Name{Schema: "public", Table: "outbox_events"}, Marked: true, Forgotten: time.Hour,
			Columns: outbox.Columns{
				ID: "id", AggregateType: "aggregate_type", AggregateID: "aggregate_id", EventType: "event_type",
				Payload: "payload", CreatedAt: "created_at", ProcessedAt: "processed_at",
			},
		},
	}
}

// template has all that Init creates, except the slot.
var template = migrated.Template(func(ctx context.Context, pool *postgres.Pool) error {
	return provision.Prepare(ctx, pool, options("template"), func(provision.Step) {})
})

// New returns a database that is ready. It is a copy, because Init takes longer than the rest of most tests.
func New(t testing.TB) *Installed {
	t.Helper()
	i := EmptyIn(t, template.New(t))
	i.Exec(t, `ALTER PUBLICATION template RENAME TO `+i.Name)
	i.Exec(t, `SELECT pg_create_logical_replication_slot($1, 'pgoutput')`, i.Name)
	return i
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
