package replication_test

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/decoder"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/relay/replication"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/test/database"
)

var jobColumns = outbox.Columns{ID: "id", Payload: "payload", CreatedAt: "created_at", DeliverAt: "deliver_at"}

// addJobs creates and publishes a table with further columns.
func (b *bundle) addJobs(t *testing.T, name, columns string) {
	t.Helper()
	b.Exec(t, `CREATE TABLE `+name+` (id text PRIMARY KEY, payload text DEFAULT 'x',
		created_at timestamptz DEFAULT now(), `+columns+`); ALTER PUBLICATION `+b.Name+` ADD TABLE `+name)
}

// reread returns the events of the slot by their ids. The table jobs is an outbox, and all others fit a pattern.
func (b *bundle) reread(t *testing.T) (map[string]*outbox.Event, error) {
	t.Helper()
	events := make(chan *outbox.Event, 100)
	err := replication.Reread(t.Context(), replication.RereadOptions{
		Config: b.config, Database: b.Pool, Slot: b.Name, Publication: b.Name, Events: events,
		Until: outbox.LSN(database.One[int64](t, b.Database, `SELECT (pg_current_wal_flush_lsn() - '0/0')::bigint`)),
		Sources: decoder.Sources{Tables: []decoder.Table{
			{Schema: "public", Name: "jobs", Columns: jobColumns},
			{Columns: jobColumns, Many: func(_, name string) (string, string, bool) { return "all:" + name, "", true }},
		}},
	})
	byID := make(map[string]*outbox.Event)
	for e := range events {
		byID[e.ID] = e
	}
	return byID, err
}

func TestRoundedTimeIsNoDelay(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Exec(t, `CREATE DOMAIN seconds AS timestamptz(0); CREATE DOMAIN due AS seconds`)
	want := make(map[string]bool) // whether the event is delayed
	var read []*outbox.Event
	for name, kind := range map[string]string{"zoned": "timestamptz(0)", "plain": "timestamp(0)", "nested": "due"} {
		b.addJobs(t, name, "deliver_at "+kind)
		b.Exec(t, `SET timezone = 'UTC'; INSERT INTO `+name+` (id, deliver_at)
			VALUES ('`+name+`', date_trunc('second', now()) + '0.5 s'), ('later `+name+`', now() + '1 hour')`)
		want[name], want["later "+name] = false, true
		table := outboxtable.Table{Name: catalog.Name{Schema: "public", Table: name}, Columns: jobColumns}
		events, err := table.Read(t.Context(), b.Pool, []string{name, "later " + name})
		if err != nil {
			t.Fatal(err)
		}
		read = append(read, events...)
	}
	streamed, err := b.reread(t)
	if err != nil || len(streamed) != len(want) || len(read) != len(want) {
		t.Fatalf("%d events from the stream and %d from the tables, %v; want %d", len(streamed), len(read), err, len(want))
	}
	for _, e := range read {
		if e.IsDelayed() != want[e.ID] {
			t.Errorf("%s from the table has the delay %v", e.ID, e.DeliverAt)
		}
		if s := streamed[e.ID]; s.IsDelayed() != want[e.ID] {
			t.Errorf("%s from the stream has the delay %v", e.ID, s.DeliverAt)
		}
	}
}
