package reconcile_test

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
)

func TestOutdatedProcessNeitherSkipsNorFinishesAReplacedBacklog(t *testing.T) {
	t.Parallel()
	ctx, b := t.Context(), setup(t, nil)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ids := b.Insert(t, "x", 3, "a")
	outdated, other := b.reconciler, b.another(nil)
	must(outdated.Create(ctx, b.replication(t), false))
	connected(t, outdated)
	b.Exec(t, `SELECT pg_drop_replication_slot($1)`, b.Name)

	must(other.Delete(ctx, noDrop))
	if events, err := outdated.Next(ctx, 10, 1<<20); !errors.Is(err, reconcile.ErrReplaced) {
		t.Errorf("after the deletion: got %d events and %v, want ErrReplaced", len(events), err)
	}
	must(other.Create(ctx, b.replication(t), false))
	if events, err := outdated.Next(ctx, 10, 1<<20); !errors.Is(err, reconcile.ErrReplaced) {
		t.Errorf("after the new listing: got %d events and %v, want ErrReplaced", len(events), err)
	}
	if err := outdated.FinishBacklog(ctx, outdated.Until()); !errors.Is(err, slotstate.ErrNotStreamer) {
		t.Errorf("finish the old backlog: got %v, want ErrNotStreamer", err)
	}
	must(other.Open(ctx))
	if diff := cmp.Diff(ids, read(t, other, 10)); diff != "" {
		t.Errorf("the new backlog (-want +got):\n%s", diff)
	}
}
