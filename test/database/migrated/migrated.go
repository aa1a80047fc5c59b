// Package migrated gives a test a database that has the relay's tables, and nothing else.
package migrated

import (
	"context"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// Schema is the schema of the relay's tables.
const Schema = "cdc_relay"

// New returns a copy of a database on which the migrations have run. They take longer than the rest of most tests.
func New(t testing.TB) *database.Database {
	t.Helper()
	return template.New(t)
}

var template = Template(func(ctx context.Context, pool *postgres.Pool) error {
	return provision.InitTables(ctx, pool, provision.Options{Schema: Schema}, func(provision.Step) {})
})

// Template returns a template that install fills through a pool like that of the relay.
func Template(install func(context.Context, *postgres.Pool) error) *database.Template {
	return &database.Template{Prepare: func(url string) error {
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
		return install(ctx, pool)
	}}
}
