package provision_test

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/sql"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

func TestMigrationDoesNotDeadlockWithARunningRelay(t *testing.T) {
	t.Parallel()
	for name, migrate := range map[string]func(*installed.Installed) error{
		"init": func(i *installed.Installed) error {
			err := provision.InitTables(t.Context(), i.Pool, i.Options, func(provision.Step) {})
			return err
		},
		"script": func(i *installed.Installed) error {
			_, err := i.Pool.Exec(t.Context(), provision.TablesSQL(installed.Schema))
			return err
		},
	} {
		for first, second := range map[string]string{"deliveries": "dead_letters", "dead_letters": "deliveries"} {
			t.Run(name+" "+first, func(t *testing.T) {
				t.Parallel()
				i := installed.Empty(t)
				i.Exec(t, `CREATE SCHEMA cdc_relay; CREATE TABLE cdc_relay.schema_version AS SELECT 6 AS version;`+
					strings.Join(sql.Migrations(installed.Schema)[:6], "\n"))
				migrated := make(chan error, 1)
				err := pgx.BeginFunc(t.Context(), i.Conn, func(relay pgx.Tx) error {
					i.Exec(t, `DELETE FROM cdc_relay.`+first)
					go func() { migrated <- migrate(i) }()
					for waiting := false; !waiting && len(migrated) == 0; {
						waiting = database.One[bool](t, i.Database, `SELECT EXISTS (SELECT FROM pg_locks
							WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid)))`)
					}
					_, err := relay.Exec(t.Context(), `DELETE FROM cdc_relay.`+second)
					return err
				})
				if migrationErr := <-migrated; err != nil || migrationErr != nil {
					t.Fatalf("relay: %v; migration: %v", err, migrationErr)
				}
				got := database.One[int32](t, i.Database, `SELECT version FROM cdc_relay.schema_version`)
				if got != provision.LatestVersion() {
					t.Errorf("the version is %d", got)
				}
			})
		}
	}
}
