package outboxtable_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/test/database"
)

func markedTable(name, value string) outboxtable.Table {
	return outboxtable.Table{
		Name: catalog.Name{Schema: "public", Table: name}, Marked: true,
		Columns: outbox.Columns{ProcessedAt: "done", ProcessedValue: value},
	}
}

// fullyMarked returns the names of the tables that Lacking finds.
func fullyMarked(t *testing.T, db postgres.Database, tables []outboxtable.Table) (names []string) {
	t.Helper()
	lacking, err := outboxtable.Lacking(t.Context(), db, tables, outboxtable.Unmarked)
	if err != nil {
		t.Fatal(err)
	}
	for name, isLacking := range lacking {
		if isLacking {
			names = append(names, name.Table)
		}
	}
	slices.Sort(names)
	return names
}

func TestOnlyATableWithoutAnUnmarkedRowIsIdle(t *testing.T) {
	t.Parallel()
	d := database.New(t)
	d.Exec(t, `CREATE DOMAIN flag AS boolean; CREATE TABLE parts (done boolean) PARTITION BY LIST (done);
		CREATE TABLE part PARTITION OF parts DEFAULT; CREATE TABLE other_column (sent boolean)`)
	tables := []outboxtable.Table{markedTable("parts", ""), markedTable("missing", ""), markedTable("other_column", "")}
	for _, kind := range []struct{ name, marked, unmarked, value string }{
		{"boolean", "true", "false", ""},
		{"flag", "true", "false", ""},
		{"text", "'SENT'", "'NEW'", "SENT"},
		{"timestamp", "now()", "NULL", ""},
	} {
		d.Exec(t, fmt.Sprintf(`CREATE TABLE idle_%[1]s (done %[1]s); INSERT INTO idle_%[1]s VALUES (%[2]s);
			CREATE TABLE busy_%[1]s (done %[1]s); INSERT INTO busy_%[1]s VALUES (%[2]s), (%[3]s)`,
			kind.name, kind.marked, kind.unmarked))
		tables = append(tables, markedTable("idle_"+kind.name, kind.value), markedTable("busy_"+kind.name, kind.value))
	}
	want := []string{"idle_boolean", "idle_flag", "idle_text", "idle_timestamp"}
	if got := fullyMarked(t, d.Pool(t), tables); !slices.Equal(got, want) {
		t.Errorf("idle: %v, want %v", got, want)
	}
}

// The tables share a statement, which fails because one has a mark of the wrong type.
func TestRefusedStatementMakesNoTableIdleAndKeepsTheTransaction(t *testing.T) {
	t.Parallel()
	d := database.New(t)
	d.Exec(t, `CREATE TABLE good (done text); CREATE TABLE bad (done int)`)
	err := pgx.BeginFunc(t.Context(), d.Pool(t), func(tx pgx.Tx) error {
		tables := []outboxtable.Table{markedTable("good", "SENT"), markedTable("bad", "SENT")}
		if got := fullyMarked(t, tx, tables); got != nil {
			t.Errorf("idle: %v, want none", got)
		}
		timeout, err := postgres.Get[string](t.Context(), tx, "go on", `SHOW lock_timeout`)
		if timeout != "0" {
			t.Errorf("the transaction has the lock_timeout %q", timeout)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}
