package catalog_test

import (
	"errors"
	"os"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/test/database"
)

func TestMain(m *testing.M) { os.Exit(database.Run(m)) }

func TestParseName(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]catalog.Name{
		"a": {Schema: "public", Table: "a"}, "a.b": {Schema: "a", Table: "b"}, `"a.b".c`: {Schema: "a.b", Table: "c"},
		`a."B ""c"""`: {Schema: "a", Table: `B "c"`}, "Ü.ß": {Schema: "Ü", Table: "ß"},
	} {
		if got, err := catalog.ParseName(text); err != nil || got != want {
			t.Errorf("%s is read as %v, %v", text, got, err)
		}
		if again, err := catalog.ParseName(want.Path()); err != nil || again != want {
			t.Errorf("%s is read as %v, %v", want.Path(), again, err)
		}
	}
	for _, text := range []string{"", ".", "a.", ".a", "a.b.c", `"a`, `"a"b`, `"".a`, "a\x00", `"a\x00`} {
		if got, err := catalog.ParseName(text); err == nil {
			t.Errorf("%q is read as %v", text, got)
		}
	}
	if got := (catalog.Name{Schema: "a", Table: `b"`}).Sanitize(); got != `"a"."b"""` {
		t.Errorf("quoted it is %s", got)
	}
}

func TestReadReturnsColumnsAndRejectsOtherRelations(t *testing.T) {
	t.Parallel()
	d := database.New(t)
	pool := d.Pool(t)
	d.Exec(t, `CREATE DOMAIN positive AS integer CHECK (value > 0)`)
	d.Exec(t, `CREATE DOMAIN very_positive AS positive`)
	d.Exec(
		t,
		`CREATE TABLE plain (id bigint GENERATED ALWAYS AS IDENTITY, n very_positive NOT NULL,
			twice integer GENERATED ALWAYS AS (3) STORED, at timestamp, done boolean, gone text)`,
	)
	d.Exec(t, `ALTER TABLE plain DROP COLUMN gone`)
	table, err := catalog.Read(t.Context(), pool, catalog.Name{Schema: "public", Table: "plain"})
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]catalog.Column{
		"id":    {Type: "bigint", Base: "bigint", NotNull: true, Generated: true},
		"n":     {Type: "very_positive", Base: "integer", NotNull: true},
		"twice": {Type: "integer", Base: "integer", Computed: true, Generated: true},
		"at":    {Type: "timestamp without time zone", Base: "timestamp without time zone"},
		"done":  {Type: "boolean", Base: "boolean"},
	}
	for name, column := range want {
		column.TypeOID, column.Modifier = database.One[uint32](t, d, `SELECT $1::text::regtype::oid`, column.Type), -1
		column.Unlimited = column.Base
		if table.Columns[name] != column {
			t.Errorf("column %s is %+v, want %+v", name, table.Columns[name], column)
		}
	}
	if len(table.Columns) != len(want) || table.Has("gone") || table.Has("") || !table.Has("id") {
		t.Errorf("the columns are %v", table.Columns)
	}
	d.Exec(t, `CREATE UNLOGGED TABLE unlogged (id int)`)
	d.Exec(t, `CREATE VIEW seen AS SELECT 1`)
	d.Exec(t, `CREATE MATERIALIZED VIEW kept AS SELECT 1`)
	d.Exec(t, `CREATE SEQUENCE counted`)
	d.Exec(t, `CREATE TABLE parted (id int) PARTITION BY RANGE (id)`)
	for name, kind := range map[string]string{
		"unlogged": "an unlogged table", "seen": "a view", "kept": "a materialized view", "counted": "not a table",
	} {
		var wrong *catalog.KindError
		if _, err := catalog.Read(t.Context(), pool, catalog.Name{Schema: "public", Table: name}); !errors.As(err, &wrong) ||
			wrong.Kind != kind || wrong.Error() != "public."+name+" is "+kind {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if parted, err := catalog.Read(t.Context(), pool, catalog.Name{Schema: "public", Table: "parted"}); err != nil ||
		parted.Kind != "p" {
		t.Errorf("a partitioned table is %+v, %v", parted, err)
	}
	_, err = catalog.Read(t.Context(), pool, catalog.Name{Schema: "public", Table: "none"})
	if !errors.Is(err, catalog.ErrNoTable) {
		t.Errorf("missing table: got %v", err)
	}
	pool.Close()
	if _, err := catalog.Read(t.Context(), pool, catalog.Name{Schema: "public", Table: "plain"}); err == nil {
		t.Error("without a connection: no error")
	}
}

func TestWrittenIsTheSameTimeForEveryColumnType(t *testing.T) {
	t.Parallel()
	d := database.New(t)
	const moment = "2026-03-04 05:06:07+00"
	epoch := "extract(epoch FROM timestamptz '" + moment + "')"
	for column, value := range map[string]string{
		"timestamptz": "'" + moment + "'", "timestamp": "'2026-03-04 05:06:07'", "date": "'2026-03-04'",
		"text": "'" + moment + "'", "integer": epoch, "bigint": epoch + " * 1000", "numeric": epoch + " * 1000000",
		"float8": epoch + " * 1000000000",
	} {
		d.Exec(t, `CREATE TABLE rows_`+column+` (at `+column+`)`)
		d.Exec(t, `INSERT INTO rows_`+column+` VALUES (`+value+`)`)
		table, err := catalog.Read(t.Context(), d.Pool(t), catalog.Name{Schema: "public", Table: "rows_" + column})
		if err != nil {
			t.Fatal(err)
		}
		written, zoned := table.Written("at")
		if column == "text" {
			if written != "" {
				t.Errorf("a text yields the time %s", written)
			}
			continue
		}
		want := "04T05:06:07"
		if column == "date" {
			want = "04T00:00:00"
		}
		if !zoned {
			written += " AT TIME ZONE 'UTC'"
		}
		for _, odd := range map[string][]string{
			"timestamptz": {"'infinity'", "'0044-03-15 BC'"}, "timestamp": {"'-infinity'"}, "date": {"'infinity'"},
			"bigint": {"-9e18"}, "numeric": {"1e30"}, "float8": {"'NaN'"},
		}[column] {
			if known := database.One[bool](t, d, `SELECT `+table.Shown("at")+` IS NOT NULL FROM (SELECT (`+odd+`)::`+column+
				` AS at) o`); known {
				t.Errorf("%s %s yields a time", column, odd)
			}
		}
		got := database.One[string](t, d,
			`SELECT to_char((`+written+`) AT TIME ZONE 'UTC', 'DD"T"HH24:MI:SS') FROM rows_`+column+` o`)
		if got != want || zoned == (column == "timestamp" || column == "date") {
			t.Errorf("%s yields %s, zoned %t", column, got, zoned)
		}
	}
}
