package e2e

import (
	"fmt"
	"testing"

	"github.com/jackc/pgerrcode"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// allTables returns a text for each table of some schemas, joined by a separator.
func (b *testbed) allTables(t *testing.T, format, separator string, schemas ...string) string {
	t.Helper()
	return database.One[string](t, b.Database, `SELECT string_agg(format($1, schemaname || '.' || tablename), $2
		ORDER BY tablename) FROM pg_tables WHERE schemaname = ANY ($3)`, format, separator, schemas)
}

func TestApplicationEmptiesAllTables(t *testing.T) {
	t.Parallel()
	for _, state := range []string{"stopped", "running"} {
		t.Run(state, func(t *testing.T) {
			if state == "running" {
				long.Test(t)
			}
			t.Parallel()
			b := setupRows(t, "")
			if state == "running" {
				b.start(t)
			}
			truncate := "TRUNCATE " + b.allTables(t, "%s", ", ", "public", "cdc_relay")
			for n, empty := range []string{
				"SELECT", truncate + " RESTART IDENTITY", truncate, b.allTables(t, "DELETE FROM %s", "; ", "public", "cdc_relay"),
			} {
				await.For(t, "the tables to be emptied without a deadlock", func() bool {
					_, err := b.Conn.Exec(t.Context(), empty)
					if err != nil && postgres.Code(err) != pgerrcode.DeadlockDetected {
						t.Fatal(err)
					}
					return err == nil
				})
				b.receiver.reset()
				b.Exec(t, b.register("fixture")+";"+b.register(fmt.Sprint("test", n)))
				b.insertNumbers(t, n, n)
				if state == "stopped" {
					b.drain(t)
				}
				b.awaitTrue(t, `SELECT bool_and(processed_at IS NOT NULL) FROM outbox_events`)
				b.wantDestinations(t, fmt.Sprint(n), "fixture", fmt.Sprint("test", n))
			}
		})
	}
}

func TestDamagedInstallationIsNotTakenForEmpty(t *testing.T) {
	t.Parallel()
	b := setupRows(t, "")
	b.Exec(t, `TRUNCATE cdc_relay.destinations;`+b.register("customer"))
	if _, err := b.Conn.Exec(t.Context(), `TRUNCATE cdc_relay.destinations`); err == nil {
		t.Error("destinations were truncated without their history")
	}
	b.insertNumbers(t, 1, 1)
	b.drain(t)

	restoring := b.sibling(t)
	restoring.restoreFrom(t, b, "--section=pre-data")
	restoring.configure(t, withRows)
	restoring.wantExit(t, "run --until-drained", 2, "let the restore finish")

	b.Exec(t, `DELETE FROM cdc_relay.schema_version`)
	b.wantExit(t, "init", 2, "damaged", "slot_state")
	b.wantExit(t, "run --until-drained", 2, "damaged")
	b.wantExit(t, "dlq list", 2, "has no row", "cdc-relay init")

	b.Exec(t, "TRUNCATE "+b.allTables(t, "%s", ", ", "cdc_relay"))
	b.wantExit(t, "run --until-drained", 2, "has processed rows")
	b.wantExit(t, "init", 0, "warning", "has processed rows")
}
