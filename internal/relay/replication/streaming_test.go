package replication_test

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/relay/replication"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// A slow destination may keep events in flight for a minute.
func TestG6ChangeOfProtocolWaitsForNoEvent(t *testing.T) {
	t.Parallel()
	const imported = 1000
	b := setup(t)
	b.Exec(t, `ALTER DATABASE `+b.Name+` SET logical_decoding_work_mem = '64kB'`)
	s := b.stream(t, func(o *replication.Options) { o.Protocol2, o.Window.Bytes = true, 64<<10 })
	await.For(t, "it streams", func() bool { return s.Status().State == replication.Streaming })
	wantNext := func(eventType string) (settle func()) {
		t.Helper()
		e := s.next(t)
		if e.EventType != eventType {
			t.Fatalf("the next event is %s, want %s", e.EventType, eventType)
		}
		return func() { s.Settle([]outbox.Position{e.Position}) }
	}
	insert := func(eventType string, events int) {
		b.Exec(t, `INSERT INTO outbox_events (id, event_type, payload)
			SELECT gen_random_uuid(), $1, '{}' FROM generate_series(1, $2)`, eventType, events)
	}
	insert("slow", 1)
	settleSlow := wantNext("slow")
	insert("import", imported)
	for range imported {
		wantNext("import")()
	}
	settleSlow()
	end := database.One[string](t, b.Database, `SELECT pg_current_wal_lsn()::text`)
	await.For(t, "the slot to forget the import", func() bool {
		b.Exec(t, `SELECT pg_current_xact_id(); CHECKPOINT`)
		return database.One[bool](t, b.Database,
			`SELECT restart_lsn > $1::text::pg_lsn FROM pg_replication_slots WHERE slot_name = $2`, end, b.Name)
	})
	insert("slow", 1)
	wantNext("slow")
	await.For(t, "the return to streaming", func() bool {
		s.CheckFallback(t.Context())
		return s.Status().Sessions == 3
	})
	insert("later", 1)
	wantNext("later")
	if begun := s.Status().Begun(); begun != 1 {
		t.Errorf("with two changes of protocol, the metric counts %d sessions, want 1", begun)
	}
}

// The dispatcher parks a slow destination's events when they crowd the window. It doesn't see the kept rows.
func TestG6KeptRowsLeaveTheWindowToCommittedEvents(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Exec(t, `ALTER DATABASE `+b.Name+` SET logical_decoding_work_mem = '64kB'`)
	s := b.stream(t, func(o *replication.Options) { o.Protocol2, o.Window.Events = true, 1000 })
	await.For(t, "it streams", func() bool { return s.Status().State == replication.Streaming })
	const insert = `INSERT INTO outbox_events (id, event_type, payload)
		SELECT gen_random_uuid(), $1, to_jsonb(repeat('x', 1000)) FROM generate_series(1, $2)`
	job, err := b.Connect(t).Begin(t.Context())
	if err == nil {
		_, err = job.Exec(t.Context(), insert, "open", 300)
	}
	if err != nil {
		t.Fatal(err)
	}
	const committed = 700 // They fill less than 7/8 of the window, and none is settled.
	for range committed / 20 {
		b.Exec(t, insert, "committed", 20)
	}
	for range committed {
		s.next(t)
	}
	if status := s.Status(); status.Sessions != 1 {
		t.Errorf("the stream has begun %d times, so it has not kept the open transaction", status.Sessions)
	}
}

// Since version 15, Postgres sends a transaction without our rows only if it streams it.
func TestG6EmptyTransactionThatOnlyOneConnectionGetsDelaysNoEvent(t *testing.T) {
	t.Parallel()
	b := setup(t)
	s := b.stream(t, func(o *replication.Options) { o.Protocol2 = true })
	await.For(t, "it streams", func() bool { return s.Status().State == replication.Streaming })
	b.Exec(t, `CREATE TABLE other (n int)`)
	b.Insert(t, "slow", 1, "a")
	b.Exec(t, `INSERT INTO other SELECT generate_series(1, 5000)`)
	b.Insert(t, "slow", 1, "a")
	s.next(t)
	s.next(t)
	b.Exec(t, `ALTER DATABASE `+b.Name+` SET logical_decoding_work_mem = '64kB'`)
	s.Yield("a test")
	await.For(t, "the second connection", func() bool { return s.Status().Sessions == 2 })
	later := b.Insert(t, "later", 1, "a")[0]
	if e := s.next(t); e.ID != later {
		t.Errorf("the next event is %s, want %s", e.ID, later)
	}
}
