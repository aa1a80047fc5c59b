package destination_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/store/destination"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

func TestOfFindsChangesAroundWraparounds(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	for name, xid := range map[string]int64{"before the first": 1<<32 - 1, "after it": 1<<32 + 3, "later": 5<<32 + 1<<31} {
		i.Exec(t, `INSERT INTO cdc_relay.destination_changes (name, xid) VALUES ($1, $2)`, name, xid)
		if changes, err := i.Rows().Of(t.Context(), uint32(xid)); err != nil || len(changes) != 1 || changes[0].Name != name {
			t.Errorf("Of(%d) = %+v, %v; want the change %q", uint32(xid), changes, err, name)
		}
	}
}

// The stream may still have an earlier change of the name, which a base without the removal would let through.
func TestRemovalOfABaseStaysWhileTheSlotMayBringIt(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	rows := destination.NewStore(destination.Options{Database: i.Pool, Schema: installed.Schema, Slot: i.Name})
	i.Exec(t, register)
	i.Exec(t, `DELETE FROM cdc_relay.destinations WHERE name = 'hooks'`)
	if err := destination.TakeBase(t.Context(), i.Pool, installed.Schema, "0/F"); err != nil {
		t.Fatal(err)
	}
	baseAfterPrune := func() (names []string) {
		t.Helper()
		err := rows.Prune(t.Context(), "0/10")
		base, failed := rows.Base(t.Context(), 0x10)
		if err := errors.Join(err, failed); err != nil {
			t.Fatal(err)
		}
		for _, c := range base.Changes {
			names = append(names, fmt.Sprint(c.Name, " ", c.Definition != nil))
		}
		return names
	}
	if got, want := baseAfterPrune(), []string{"orders true", "hooks false"}; !slices.Equal(got, want) {
		t.Errorf("the base has %q, want %q", got, want)
	}
	i.Exec(t, `SELECT pg_drop_replication_slot($1)`, i.Name)
	if got, want := baseAfterPrune(), []string{"orders true"}; !slices.Equal(got, want) {
		t.Errorf("without the slot, the base has %q, want %q", got, want)
	}
}
