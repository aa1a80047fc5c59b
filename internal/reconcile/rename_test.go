package reconcile_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// record writes a record of an event into each table. mark distinguishes the records of different outboxes.
func record(t *testing.T, i *installed.Installed, e outbox.Event, mark int) {
	t.Helper()
	lane, _ := e.Lane()
	const event = `WITH e AS (SELECT nullif($1::text, '') AS outbox, $2::text AS id, nullif($3::text, '') AS lane,
		nullif($4::text, '') AS type, $5::text AS aggregate, $6::int AS mark, concat(nullif($1, '') || ':', $2) AS key,
		'2000-01-01Z'::timestamptz + $6 * interval '1 second' AS at) INSERT INTO cdc_relay.`
	for _, insert := range []string{
		`dead_letters (outbox, outbox_id, destination, state, reason, commit_lsn, tx_index, committed_at, payload_kind, lane,
			aggregate_type, aggregate_id) SELECT outbox, id, mark, 'DEAD', '', '0/2', 0, at, 'json', lane, type, aggregate`,
		`deliveries (outbox, outbox_id, destination, commit_lsn, tx_index, delivered_at, attempts)
			SELECT outbox, id, mark, '0/2', 0, at, 1`,
		`unmarked (outbox, outbox_id, reason, since, next_attempt_at) SELECT outbox, key, mark, at, at`,
		`skipped (outbox_id, skipped_at) SELECT key, at`,
		`backlog (outbox, outbox_id, seq, xid) SELECT outbox, id, mark, 7`,
		`replay_items (outbox, outbox_id, replay_id, seq) SELECT outbox, id, 'r', mark`,
		`messages (outbox, id, payload, created_at) SELECT coalesce(outbox, ''), id, to_json(mark), at`,
	} {
		i.Exec(t, event+insert+` FROM e`, e.Outbox, e.ID, lane, e.AggregateType, e.AggregateID, mark)
	}
}

// takeRecords deletes all records and returns them, without the columns that differ from one insert to the next.
func takeRecords(t *testing.T, i *installed.Installed) map[string][]string {
	t.Helper()
	all := make(map[string][]string)
	for table, varying := range map[string]string{
		"dead_letters": "id,xid,created_at,updated_at", "settled": "id,xid,settled_at", "deliveries": "xid",
		"unmarked": "xid", "skipped": "xid", "replay_items": "xid", "backlog": "listed_at", "messages": "",
	} {
		all[table] = database.One[[]string](t, i.Database, `WITH d AS (DELETE FROM cdc_relay.`+table+` RETURNING *)
			SELECT ARRAY(SELECT (to_jsonb(d) - '{`+varying+`}'::text[])::text FROM d ORDER BY 1)`)
	}
	return all
}

// rename renames outboxes as a role that has only the rights of a relay.
func rename(t *testing.T, i *installed.Installed, names map[string]string) {
	t.Helper()
	role := pgx.Identifier{i.Name}.Sanitize()
	err := pgx.BeginFunc(t.Context(), i.Conn, func(tx pgx.Tx) error {
		i.Exec(t, `CREATE ROLE `+role+`;`+provision.RoleSQL(i.Name, i.Options)+`SET LOCAL ROLE `+role)
		if err := reconcile.Rename(t.Context(), tx, installed.Schema, names); err != nil {
			return err
		}
		_, err := tx.Exec(t.Context(), `RESET ROLE; DROP OWNED BY `+role+`; DROP ROLE `+role)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestRenamedRecordsEqualThoseWrittenUnderTheNewName(t *testing.T) {
	long.Test(t)
	t.Parallel()
	i := installed.New(t)
	outboxes := []string{"", "a", "b", "p:s.t", "p:s.t:u"}
	i.Exec(t, `INSERT INTO cdc_relay.outboxes (source, table_oid, name, system_id) SELECT '', 0, unnest($1::text[]), 1`,
		outboxes)
	events := []outbox.Event{
		{ID: "1", AggregateType: "order", AggregateID: "7", HasAggregate: true},
		{ID: "2", AggregateID: "a:7", HasAggregate: true},
		{ID: "3"},
		{ID: "4", AggregateID: strings.Repeat("ü", 999), HasAggregate: true}, // only the unnamed outbox has a short lane
		{ID: "5", AggregateID: strings.Repeat("x", 1997), HasAggregate: true},
	}
	write := func(names map[string]string) {
		i.Exec(t, `BEGIN`)
		defer i.Exec(t, `COMMIT`)
		for n, name := range outboxes {
			if renamed, ok := names[name]; ok {
				name = renamed
			}
			for m, e := range events {
				e.Outbox = name
				record(t, i, e, 10*n+m)
			}
		}
	}
	for name, changes := range map[string]map[string]string{
		"unnamed to named":   {"": "c"},
		"named to unnamed":   {"a": "", "": "c"},
		"named to named":     {"a": "orders"},
		"swap":               {"a": "b", "b": "a"},
		"name to pattern":    {"a": "a:public.a"},
		"pattern to name":    {"p:s.t": "p"},
		"pattern to pattern": {"p:s.t": "q:s.t", "p:s.t:u": "q:s.t:u"},
	} {
		names := maps.Clone(changes)
		for n := range 3000 {
			names[fmt.Sprint("many:s.t", n)] = fmt.Sprint("more:s.t", n)
		}
		write(names)
		want := takeRecords(t, i)
		write(nil)
		rename(t, i, names)
		if diff := cmp.Diff(want, takeRecords(t, i)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestRenameKeepsSkippedRowsThatMayBelongToAnotherOutbox(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	i.Exec(t, `INSERT INTO cdc_relay.skipped (outbox_id) VALUES ('1'), ('new:1'), ('other:2'), ('a:3'), ('a:s.t:4')`)
	rename(t, i, map[string]string{"": "new", "a": "b"})
	for _, key := range []string{"new:1", "other:2", "new:other:2", "b:3", "a:s.t:4", "b:s.t:4"} {
		if !database.One[bool](t, i.Database, `SELECT EXISTS (SELECT FROM cdc_relay.skipped WHERE outbox_id = $1)`, key) {
			t.Errorf("%s is not skipped", key)
		}
	}
}
