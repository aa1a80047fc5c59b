package reconcile_test

import (
	"context"
	"errors"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

func TestMain(m *testing.M) { os.Exit(database.Run(m)) }

// bundle is a database with all but the slot.
type bundle struct {
	*installed.Installed
	reconciler *parts
}

// parts is all that a relay has of a slot.
type parts struct {
	*reconcile.Registry
	*reconcile.Backlog
	*reconcile.Sweeper
	*reconcile.Continuity
}

func setup(t *testing.T, change func(*reconcile.Options)) *bundle {
	t.Helper()
	b := &bundle{Installed: installed.New(t)}
	b.Exec(t, `SELECT pg_drop_replication_slot($1)`, b.Name)
	b.reconciler = b.another(change)
	return b
}

// noDrop leaves the slot itself, which these tests don't have.
func noDrop(pgx.Tx) error { return nil }

// another is what another process has of the same slot.
func (b *bundle) another(change func(*reconcile.Options)) *parts {
	o := reconcile.Options{Database: b.Pool, Schema: installed.Schema, Slot: b.Name, Outboxes: outboxtable.Set{b.Table()}}
	if change != nil {
		change(&o)
	}
	p, term := reconcile.New(o), slotstate.NewTerm(o.Database, o.Schema, o.Slot, "")
	return &parts{p.Registry, p.Backlog, p.Sweeper, reconcile.NewContinuity(p.Backlog, term)}
}

func (b *bundle) replication(t *testing.T) *postgres.Connector {
	t.Helper()
	server, err := postgres.New(postgres.Options{URL: b.URL})
	if err != nil {
		t.Fatal(err)
	}
	return server.Replication()
}

// read returns the ids of all that the backlog has.
func read(t *testing.T, b *parts, limit int) (ids []string) {
	t.Helper()
	for {
		events, err := b.Next(t.Context(), limit, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		if len(events) == 0 {
			return ids
		}
		for _, e := range events {
			if e.Position.Commit != b.Position() || int(e.Position.Index) != len(ids) && len(e.Settled) == 0 &&
				limit > 1 {
				t.Errorf("event %s is at %s", e.ID, e.Position)
			}
			ids = append(ids, e.ID)
		}
	}
}

func TestCreateListsUnsettledRows(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	ids := b.Insert(t, "x", 3, "a", "b")
	b.Exec(t, `UPDATE outbox_events SET processed_at = now() WHERE id::text = $1`, ids[1])
	b.Exec(
		t,
		`INSERT INTO cdc_relay.deliveries (outbox_id, destination, commit_lsn, tx_index, delivered_at, attempts, system_id)
			VALUES ($1, 'one', '0/1', 0, now(), 1, 1)`,
		ids[2],
	)
	b.Exec(
		t, `INSERT INTO cdc_relay.unmarked (outbox_id, reason, since, next_attempt_at) VALUES ($1, 'locked', now(), now())`,
		ids[3],
	)
	if err := b.reconciler.Create(t.Context(), b.replication(t), false); err != nil {
		t.Fatal(err)
	}
	later := b.Insert(t, "x", 1, "a")
	known, err := b.reconciler.State(t.Context())
	if err != nil || known != (reconcile.State{Phase: slotstate.PhaseBacklog}) {
		t.Errorf("the state is %+v, %v", known, err)
	}
	again := b.another(nil)
	if err := again.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	want := []string{ids[0], ids[2], ids[4], ids[5]}
	if diff := cmp.Diff(want, read(t, again, 3)); diff != "" {
		t.Errorf("the backlog (-want +got):\n%s", diff)
	}
	if again.Rows() != 4 || again.Until() != again.Position() {
		t.Errorf("%d rows until %s, made at %s", again.Rows(), again.Until(), again.Position())
	}
	if err := again.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.Exec(t, `DELETE FROM outbox_events WHERE id::text = $1`, ids[4])
	if diff := cmp.Diff([]string{ids[0], ids[2], ids[5]}, read(t, again, 1)); diff != "" {
		t.Errorf("the backlog without a row that was deleted (-want +got):\n%s", diff)
	}
	events, err := reopened(t, again).Next(t.Context(), 10, 1)
	if err != nil || len(events) != 1 {
		t.Errorf("with room for a byte: got %d events, %v", len(events), err)
	}
	for range 2 {
		events, err = again.Next(t.Context(), 10, 1)
	}
	if len(events) != 1 || events[0].ID != ids[5] {
		t.Errorf("in the end: got %v, %v", events, err)
	}
	second, err := reopened(t, again).Next(t.Context(), 2, 1<<20)
	if err != nil || len(second[1].Settled) != 1 ||
		second[1].Settled[0] != (outbox.Settled{Destination: "one", Parked: true}) {
		t.Errorf("what is settled at a destination is %+v, %v", second, err)
	}
	if err := connected(t, again).FinishBacklog(t.Context(), again.Until()); err != nil || again.Rows() != 0 {
		t.Errorf("finished with %d rows, %v", again.Rows(), err)
	}
	if got := read(t, reopened(t, again), 10); len(got) != 0 {
		t.Errorf("a finished one returns %v, and %v came later", got, later)
	}
}

func connected(t *testing.T, b *parts) *parts {
	t.Helper()
	_, err := b.Connect(t.Context(), false)
	require(t, err)
	return b
}

func reopened(t *testing.T, b *parts) *parts {
	t.Helper()
	if err := b.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	return b
}

// It is listed when it is first opened, and the stream can contain the same rows.
func TestBacklogOfForeignSlot(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	before := b.Insert(t, "x", 2, "a")
	b.Exec(t, `SELECT pg_create_logical_replication_slot($1, 'pgoutput')`, b.Name)
	after := b.Insert(t, "x", 1, "a")
	if err := b.reconciler.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(append(before, after...), read(t, b.reconciler, 100)); diff != "" {
		t.Errorf("the backlog (-want +got):\n%s", diff)
	}
	if b.reconciler.Until() <= b.reconciler.Position() {
		t.Errorf("the stream may contain rows of it until %s, and it is at %s", b.reconciler.Until(), b.reconciler.Position())
	}
}

func TestParkedEventsMoveBeforeNewSlot(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	for n, lsn := range []string{"FFFF/5", "FFFF/3", "FFFF/3"} {
		b.Exec(
			t,
			`INSERT INTO cdc_relay.dead_letters (outbox_id, destination, state, reason, commit_lsn, tx_index, committed_at,
				payload_kind) VALUES ($1, 'one', 'SCHEDULED', '', $2::text::pg_lsn, 0, now(), 'json')`,
			string(rune('a'+n)), lsn,
		)
	}
	if err := b.reconciler.Create(t.Context(), b.replication(t), true); err != nil && provisionVersion(t, b) >= 17 {
		t.Fatal(err)
	} else if err != nil {
		if err := b.reconciler.Create(t.Context(), b.replication(t), false); err != nil {
			t.Fatal(err)
		}
	}
	if got := database.One[string](t, b.Database, `SELECT string_agg(commit_lsn::text, ' ' ORDER BY outbox_id)
		FROM cdc_relay.dead_letters`); got != "0/3 0/2 0/2" {
		t.Errorf("they are at %s", got)
	}
}

func provisionVersion(t *testing.T, b *bundle) int {
	t.Helper()
	return database.One[int](t, b.Database, `SELECT current_setting('server_version_num')::int / 10000`)
}

func TestInterruptedCreationIsReported(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	ctx := t.Context()
	if known, err := b.reconciler.State(ctx); err != nil || known.Phase != slotstate.PhaseNone {
		t.Errorf("before there is one, the state is %+v, %v", known, err)
	}
	closed, err := postgres.New(postgres.Options{URL: "postgres://relay@127.0.0.1:1/none"})
	if err != nil {
		t.Fatal(err)
	}
	bad := closed.Replication()
	if err := b.reconciler.Create(ctx, bad, false); err == nil {
		t.Fatal("it was made without a server")
	}
	if known, err := b.reconciler.State(ctx); err != nil || known.Phase != slotstate.PhaseCreating {
		t.Errorf("the state is %+v, %v", known, err)
	}
	if err := b.another(nil).Open(ctx); !errors.Is(err, reconcile.ErrCreating) {
		t.Errorf("Open: got %v", err)
	}
	if making, err := b.reconciler.IsBeingCreated(ctx); err != nil || making {
		t.Errorf("being created, without the lock: %t, %v", making, err)
	}
	err = reconcile.WhileCreating(ctx, b.Pool, installed.Schema, func(ctx context.Context) error {
		making, err := b.reconciler.IsBeingCreated(ctx)
		if !making {
			t.Error("not being created, with the lock")
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := b.reconciler.Create(ctx, b.replication(t), false); err != nil {
		t.Fatal(err)
	}
	if err := b.reconciler.SaveLoss(ctx, reconcile.Undecodable); err != nil {
		t.Fatal(err)
	}
	known, err := b.reconciler.State(ctx)
	if err != nil || known.Phase == slotstate.PhaseCreating || known.Loss != reconcile.Undecodable {
		t.Errorf("the state is %+v, %v", known, err)
	}
	if err := b.reconciler.Delete(ctx, noDrop); err != nil {
		t.Fatal(err)
	}
	if known, err := b.reconciler.State(ctx); err != nil || known != (reconcile.State{}) {
		t.Errorf("once forgotten, the state is %+v, %v", known, err)
	}
}

func TestErrorsNameTheOperation(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	ctx := t.Context()
	b.Exec(t, `ALTER TABLE cdc_relay.slot_state RENAME TO elsewhere`)
	for what, do := range map[string]func() error{
		"open":   func() error { return b.reconciler.Open(ctx) },
		"known":  func() error { _, err := b.reconciler.State(ctx); return err },
		"loss":   func() error { return b.reconciler.SaveLoss(ctx, reconcile.Undecodable) },
		"forget": func() error { return b.reconciler.Delete(ctx, noDrop) },
		"retire": func() error { return b.reconciler.Retire(ctx, noDrop) },
		"finish": func() error { return b.reconciler.FinishBacklog(ctx, 0) },
		"create": func() error { return b.reconciler.Create(ctx, b.replication(t), false) },
	} {
		if err := do(); err == nil {
			t.Errorf("%s: no error", what)
		}
	}
}

func TestEachShardHasItsBacklog(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	ids := b.Insert(t, "old", 10, "a", "b", "c", "d", "e", "f")
	var all []string
	for _, shard := range sharding.All(3) {
		slot := shard.Name(b.Name)
		b.Exec(t, `SELECT pg_create_logical_replication_slot($1, 'pgoutput')`, slot)
		own := b.another(func(o *reconcile.Options) { o.Slot, o.Shard = slot, shard })
		if err := own.Open(t.Context()); err != nil {
			t.Fatal(err)
		}
		var got []string
		for events, err := own.Next(t.Context(), 7, 1<<20); len(events) > 0 ||
			err != nil; events, err = own.Next(t.Context(), 7, 1<<20) {
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range events {
				got = append(got, e.ID)
			}
		}
		var want []string
		for i, id := range ids {
			aggregate := database.One[string](t, b.Database, `SELECT aggregate_id::text FROM outbox_events WHERE id = $1`,
				ids[i])
			if shard.Has(aggregate) {
				want = append(want, id)
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("shard %d (-want +got):\n%s", shard.Number, diff)
		}
		all = append(all, got...)
		if shard.First() {
			if err := connected(t, own).FinishBacklog(t.Context(), own.Until()); err != nil {
				t.Fatal(err)
			}
		}
	}
	if left := database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.backlog`); len(all) != len(ids) ||
		left == 0 || left == len(ids) {
		t.Errorf("%d of %d rows were read, and %d are kept after the first shard's end", len(all), len(ids), left)
	}
}
