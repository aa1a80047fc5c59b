package inbox

import (
	"fmt"
	"strings"
	"testing"
)

var shopPartner = Partner{Name: "hub", Preset: "woocommerce", EntityKey: []string{"json:id"}}

// wantEntities checks the entities of a key, each written as "tenant state deferred".
func wantEntities(t *testing.T, m *Manager, key, tenant string, want ...string) []Entity {
	t.Helper()
	found, err := m.Entities(t.Context(), orders, key, tenant)
	var got []string
	for _, e := range found {
		got = append(got, fmt.Sprint(e.Tenant, " ", e.State, " ", e.Deferred))
	}
	if err != nil || strings.Join(got, ", ") != strings.Join(want, ", ") {
		t.Fatalf("the entities are %q, %v; want %q", got, err, want)
	}
	return found
}

func TestSetStateWakesOnlyTheEventsOfItsTenant(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.o.Machines = []Machine{orders}
	m, p := NewManager(w.pool, w.tables).WithPartners([]Partner{shopPartner}), w.processor(t)
	w.storeOrder(t, "a paid 17", "b paid 17")
	w.expectAttempts(t, p, "a paid 17 DEFERRED", "b paid 17 DEFERRED")
	wantEntities(t, m, "17", "", "a new 1", "b new 1")
	done, err := m.SetState(t.Context(), orders, wantEntities(t, m, "17", "a", "a new 1")[0], "open")
	if err != nil || done != (StateChange{Before: "new", Woken: 1}) {
		t.Fatalf("%+v, %v", done, err)
	}
	w.expectAttempts(t, p, "a paid 17 APPLIED")
	wantEntities(t, m, "17", "", "a paid 0", "b new 1")
	wantEntities(t, m, "17", "c")
}

func TestSetStateLeavesAnotherTenantItsStateThatWasStoredWithoutATenant(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	m := NewManager(w.pool, w.tables).WithPartners([]Partner{shopPartner})
	w.applyWithoutTenant(t, "a paid 17", "paid")
	found := wantEntities(t, m, "17", "b", "b new 0")
	if _, err := m.SetState(t.Context(), orders, found[0], "open"); err != nil || !found[0].Provisional {
		t.Fatalf("%+v, %v", found, err)
	}
	wantEntities(t, m, "17", "", "a paid 0", "b open 0")
}

func TestSharedEntityHasOneStateAndNoTenant(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.o.Machines = []Machine{orders}
	w.storeOrder(t, "a created 17")
	w.expectAttempts(t, w.processor(t), "a created 17 APPLIED")
	sharing := shopPartner
	sharing.SharedEntities = true
	w.o.Partners = []Partner{sharing}
	m, p := NewManager(w.pool, w.tables).WithPartners(w.o.Partners), w.processor(t)
	w.storeOrder(t, "b shipped 17")
	w.expectAttempts(t, p, "b shipped 17 DEFERRED")
	wantEntities(t, m, "17", "a")
	if _, err := m.SetState(t.Context(), orders, wantEntities(t, m, "17", "", " open 1")[0], "paid"); err != nil {
		t.Fatal(err)
	}
	w.expectAttempts(t, p, "b shipped 17 APPLIED")
}
