package checkpoint_test

import (
	"context"
	"testing"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/checkpoint"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

// TestMarkerMarksRowsOfSeveralOutboxes: their rows may have the same ids, and a table that was dropped stops nothing.
func TestMarkerMarksRowsOfSeveralOutboxes(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	of := i.Table()
	glob := of
	glob.Outbox, glob.Name = "tenants", catalog.Name{Schema: "tenant_*", Table: "events"}
	marker := checkpoint.NewMarker(outboxtable.Set{of, glob}, installed.Schema, reconcile.NoteRecorded, zerolog.Nop())
	ids := i.Insert(t, "x", 1, "a")
	for _, tenant := range []string{"tenant_1", "tenant_2"} {
		i.Exec(t, `CREATE SCHEMA `+tenant)
		i.Exec(t, `CREATE TABLE `+tenant+`.events (LIKE public.outbox_events INCLUDING ALL)`)
		i.Exec(t, `INSERT INTO `+tenant+`.events SELECT * FROM public.outbox_events`)
	}
	settled := func(name string) outbox.Outcome {
		return outbox.Outcome{
			Kind:  outbox.KindStream,
			Event: &outbox.Event{ID: ids[0], Outbox: name}, Destination: "one", Result: outbox.Delivered, Mark: outbox.MarkNow,
		}
	}
	marked := func() string {
		return database.One[string](
			t, i.Database,
			`SELECT concat_ws(' ', (SELECT count(processed_at) FROM outbox_events),
				(SELECT count(processed_at) FROM tenant_1.events))`,
		)
	}
	if err := record(t, i, marker,
		settled("tenants:tenant_1.events"), settled("tenants:tenant_2.events"), settled("bare")); err != nil {
		t.Fatal(err)
	}
	if got := marked(); got != "0 1" {
		t.Errorf("marked are %s", got)
	}
	i.Exec(t, `DROP SCHEMA tenant_2 CASCADE`)
	again := checkpoint.NewMarker(outboxtable.Set{of, glob}, installed.Schema, reconcile.NoteRecorded, zerolog.Nop())
	if err := record(t, i, again, settled("tenants:tenant_2.events"), settled("")); err != nil {
		t.Fatal(err)
	}
	if got := marked(); got != "1 1" {
		t.Errorf("marked are %s", got)
	}
}

// TestMissingPrivilegeKeepsUnmarkedRows: a table for which the role lost a privilege is not a dropped one.
func TestMissingPrivilegeKeepsUnmarkedRows(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	tenants := i.Table()
	tenants.Outbox, tenants.Name = "tenants", catalog.Name{Schema: "tenant_*", Table: "events"}
	set := outboxtable.Set{tenants}
	i.Exec(t, `CREATE SCHEMA tenant_1`)
	i.Exec(t, `CREATE TABLE tenant_1.events (LIKE public.outbox_events INCLUDING ALL)`)
	i.Exec(
		t,
		`INSERT INTO tenant_1.events (id, aggregate_type, aggregate_id, event_type, payload)
			VALUES (gen_random_uuid(), 'a', gen_random_uuid(), 'x', '{}')`,
	)
	i.Exec(t, `CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		RAISE EXCEPTION 'permission denied for table events' USING ERRCODE = 'insufficient_privilege'; END $$`)
	i.Exec(t, `CREATE TRIGGER refuse BEFORE UPDATE ON tenant_1.events FOR EACH ROW EXECUTE FUNCTION refuse()`)
	id := database.One[string](t, i.Database, `SELECT id::text FROM tenant_1.events`)
	event := &outbox.Event{ID: id, Outbox: "tenants:tenant_1.events"}
	marker := checkpoint.NewMarker(set, installed.Schema, reconcile.NoteRecorded, zerolog.Nop())
	if err := record(t, i, marker, outbox.Outcome{
		Kind:  outbox.KindStream,
		Event: event, Result: outbox.Delivered,
		Mark: outbox.MarkNow,
	}); err != nil {
		t.Fatal(err)
	}
	retrier := checkpoint.NewRetrier(checkpoint.RetrierOptions{
		Database: i.Pool, Schema: installed.Schema, Outboxes: set, Log: zerolog.Nop(),
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- keepRetrying(ctx, retrier) }()
	retryUntil := func(condition string) {
		t.Helper()
		await.For(t, condition, func() bool {
			if database.One[bool](t, i.Database, `SELECT `+condition) {
				return true
			}
			i.Exec(t, `UPDATE cdc_relay.unmarked SET next_attempt_at = now()`)
			return false
		})
	}
	retryUntil(`attempts >= 2 AND reason LIKE '%permission denied%' FROM cdc_relay.unmarked`)
	i.Exec(t, `DROP TRIGGER refuse ON tenant_1.events`)
	retryUntil(`processed_at IS NOT NULL FROM tenant_1.events`)
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// A standby process can have a config in which the outbox has another name.
func TestRetrierLeavesRowsOfUnknownOutboxForADay(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	i.Exec(t, `INSERT INTO cdc_relay.unmarked (outbox, outbox_id, reason, since, next_attempt_at)
		VALUES ('a', 'a:1', 'locked', now(), now()), ('a', 'a:2', 'locked', now() - interval '25 hours', now())`)
	checkpoint.NewRetrier(checkpoint.RetrierOptions{
		Database: i.Pool, Schema: installed.Schema, Outboxes: outboxtable.Set{i.Table()}, Log: zerolog.Nop(),
	}).RunOnce(t.Context())
	left := database.One[string](t, i.Database, `SELECT coalesce(string_agg(outbox_id, ' '), '') FROM cdc_relay.unmarked`)
	if left != "a:1" {
		t.Errorf("the rows to be marked are %q, want a:1", left)
	}
}
