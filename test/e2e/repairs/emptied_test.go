package repairs

import (
	"fmt"
	"testing"

	"github.com/jackc/pgerrcode"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// allTables returns a text for each table of some schemas, joined by a separator.
func allTables(t *testing.T, b *Testbed, format, separator string, schemas ...string) string {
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
			b := SetupRows(t, "")
			if state == "running" {
				b.Start(t)
			}
			truncate := "TRUNCATE " + allTables(t, b, "%s", ", ", "public", "cdc_relay")
			for n, empty := range []string{
				"SELECT", truncate + " RESTART IDENTITY", truncate, allTables(t, b, "DELETE FROM %s", "; ", "public", "cdc_relay"),
			} {
				await.For(t, "the tables to be emptied without a deadlock", func() bool {
					_, err := b.Conn.Exec(t.Context(), empty)
					if err != nil && postgres.Code(err) != pgerrcode.DeadlockDetected {
						t.Fatal(err)
					}
					return err == nil
				})
				b.Receiver.Reset()
				b.Exec(t, b.Register("fixture")+";"+b.Register(fmt.Sprint("test", n)))
				b.InsertNumbers(t, n, n)
				if state == "stopped" {
					b.Drain(t)
				}
				b.AwaitTrue(t, `SELECT bool_and(processed_at IS NOT NULL) FROM outbox_events`)
				b.WantDestinations(t, fmt.Sprint(n), "fixture", fmt.Sprint("test", n))
			}
		})
	}
}

func TestDamagedInstallationIsNotTakenForEmpty(t *testing.T) {
	t.Parallel()
	b := SetupRows(t, "")
	b.Exec(t, `TRUNCATE cdc_relay.destinations;`+b.Register("customer"))
	if _, err := b.Conn.Exec(t.Context(), `TRUNCATE cdc_relay.destinations`); err == nil {
		t.Error("destinations were truncated without their history")
	}
	b.InsertNumbers(t, 1, 1)
	b.Drain(t)

	restoring := sibling(t, b)
	restoreFrom(t, restoring, b, "--section=pre-data")
	restoring.Configure(t, WithRows)
	restoring.WantExit(t, "run --until-drained", 2, "let the restore finish")

	b.Exec(t, `DELETE FROM cdc_relay.schema_version`)
	b.WantExit(t, "init", 2, "damaged", "slot_state")
	b.WantExit(t, "run --until-drained", 2, "damaged")
	b.WantExit(t, "dlq list", 2, "has no row", "cdc-relay init")

	b.Exec(t, "TRUNCATE "+allTables(t, b, "%s", ", ", "cdc_relay"))
	b.WantExit(t, "run --until-drained", 2, "has processed rows")
	b.WantExit(t, "init", 0, "warning", "has processed rows")
}
