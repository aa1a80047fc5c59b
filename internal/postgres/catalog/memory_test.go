package catalog_test

import (
	"context"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/test/database"
)

func TestMemoryRepeatsAnAnswerUntilTheCatalogChanges(t *testing.T) {
	t.Parallel()
	d := database.New(t)
	pool, changes := d.Pool(t), uint64(0)
	remembering := (&catalog.Memory{Changes: func() uint64 { return changes }}).In(t.Context())
	anew, _ := catalog.Anew(remembering)
	want := func(ctx context.Context, when string, tables int, columns ...string) {
		t.Helper()
		found, err := catalog.Find(ctx, pool, catalog.Name{Schema: "public", Table: "events_*"}, columns...)
		if err != nil || len(found) != tables {
			t.Errorf("%s: found %v, want %d tables: %v", when, found, tables, err)
		}
	}
	d.Exec(t, `CREATE TABLE events_1 (id int)`)
	want(remembering, "at first", 1)
	d.Exec(t, `CREATE TABLE events_2 (id int)`)
	want(remembering, "before the change is known", 1)
	want(remembering, "with other columns", 2, "id")
	want(anew, "anew", 2)
	changes++
	want(remembering, "after the change", 2)
}
