package catalog_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/test/database"
)

func TestGlobMatchesSchemaAndTable(t *testing.T) {
	t.Parallel()
	name := func(text string) catalog.Name {
		n, err := catalog.ParseName(text)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	for _, c := range []struct {
		glob, table, star string
		fits              bool
	}{
		{"tenant_*.outbox_events", "tenant_17.outbox_events", "17", true},
		{"tenant_*.outbox_events", "tenant_.outbox_events", "", true},
		{"tenant_*.outbox_events", "tenantx17.outbox_events", "", false},
		{"tenant_*.outbox_events", "tenant_17.outbox_events_old", "", false},
		{"app.events_*_*", "app.events_a_b", "a", true},
		{"app.events", "app.events", "", true},
	} {
		if star, fits := name(c.glob).Fits(name(c.table)); star != c.star || fits != c.fits {
			t.Errorf("%s fits %s: %t, * is %q", c.table, c.glob, fits, star)
		}
	}
	if name("a.b").IsGlob() || !name("a*.b").IsGlob() || !name("a.*").IsGlob() {
		t.Error("what has a * is a glob, and nothing else")
	}
}

func TestFindSkipsPartitionsViewsAndUnloggedTables(t *testing.T) {
	t.Parallel()
	d := database.New(t)
	for _, statement := range []string{
		`CREATE SCHEMA tenant_1`, `CREATE SCHEMA tenantx2`, `CREATE SCHEMA "tenant_3%"`,
		`CREATE TABLE tenant_1.events (id int)`, `CREATE TABLE tenantx2.events (id int)`,
		`CREATE TABLE "tenant_3%".events (id int) PARTITION BY LIST (id)`,
		`CREATE TABLE "tenant_3%".events_1 PARTITION OF "tenant_3%".events FOR VALUES IN (1)`,
		`CREATE VIEW tenant_1.events_2 AS SELECT 1`, `CREATE UNLOGGED TABLE tenant_1.events_3 (id int)`,
	} {
		d.Exec(t, statement)
	}
	got, err := catalog.Find(t.Context(), d.Pool(t), catalog.Name{Schema: "tenant_*", Table: "events*"})
	if err != nil {
		t.Fatal(err)
	}
	want := []catalog.Name{{Schema: "tenant_1", Table: "events"}, {Schema: "tenant_3%", Table: "events"}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	d.Exec(t, `ALTER TABLE tenant_1.events ADD payload text`)
	got, err = catalog.Find(t.Context(), d.Pool(t), catalog.Name{Schema: "tenant_*", Table: "events*"}, "id", "payload")
	if err != nil || len(got) != 1 || got[0].Schema != "tenant_1" {
		t.Errorf("with a payload there are %v, %v", got, err)
	}
}

func TestFindAcceptsRepeatedColumn(t *testing.T) {
	t.Parallel()
	d := database.New(t)
	d.Exec(t, `CREATE TABLE events (id int, account text)`)
	got, err := catalog.Find(t.Context(), d.Conn, catalog.Name{Schema: "*", Table: "events"}, "account", "id", "account")
	if err != nil || len(got) != 1 {
		t.Errorf("found %v, %v; want one table", got, err)
	}
}

func TestOIDsAreThoseOfTheMatchingTables(t *testing.T) {
	t.Parallel()
	d := database.New(t)
	for _, schema := range []string{`"a_1"`, `"ax1"`, `"It's \ $2"`} {
		d.Exec(t, `CREATE SCHEMA `+schema+`; CREATE TABLE `+schema+`.events ()`)
	}
	for name, want := range map[catalog.Name]int{
		{Schema: "a*", Table: "events"}:        2,
		{Schema: "a_*", Table: "events"}:       1,
		{Schema: "a_1", Table: "ev*"}:          1,
		{Schema: `It's \ $2`, Table: "events"}: 1,
		{Schema: "missing", Table: "events"}:   0,
	} {
		if got := database.One[int](t, d, `SELECT cardinality(`+name.OIDs()+`)`); got != want {
			t.Errorf("%s matches %d tables, want %d", name, got, want)
		}
	}
}
