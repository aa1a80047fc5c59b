package reconcile_test

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// A running relay updates the slot's state now and then, also while init --new-slot lists the backlog.
func TestSlotIsCreatedBesideAnUpdateOfItsState(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	b.Insert(t, "x", 1, "a")
	b.Exec(t, `CREATE FUNCTION wait() RETURNS trigger LANGUAGE plpgsql
			AS $$ BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NULL; END $$;
		CREATE TRIGGER wait AFTER INSERT ON cdc_relay.backlog EXECUTE FUNCTION wait();
		SELECT pg_advisory_lock(1)`)
	created, replication := make(chan error, 1), b.replication(t)
	go func() { created <- b.reconciler.Create(t.Context(), replication, false) }()
	await.For(t, "the backlog to be listed", func() bool {
		return database.One[bool](t, b.Database,
			`SELECT count(*) > 0 FROM pg_locks WHERE locktype = 'advisory' AND NOT granted`)
	})
	b.Exec(t, `UPDATE cdc_relay.slot_state SET tenants = '{1}'`)
	b.Exec(t, `SELECT pg_advisory_unlock(1)`)
	if err := <-created; err != nil {
		t.Fatal(err)
	}
	if got, err := b.reconciler.State(t.Context()); err != nil || got != (reconcile.State{Phase: slotstate.PhaseBacklog}) {
		t.Errorf("the state is %+v, %v; want a backlog", got, err)
	}
}
