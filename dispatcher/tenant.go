package dispatcher

import (
	"slices"
	"sync/atomic"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// crossesTenants reports whether the delivery would give a tenant's destination an event that is not the tenant's.
//
// The stream routes events by their tenant. But a replay or a resend finds its row by a recorded id, and another
// tenant's row can have that id by now. So this check precedes every round, whichever path the event has taken.
func (d *delivery) crossesTenants() bool {
	switch tenant := d.destination.current.Load().Tenant; {
	case tenant == "", tenant == InboxTenant:
		return false
	case d.kind.HasLetter() && d.event.Tenant == "": // Release 0.2.0 parked events without their tenant.
		return false
	default:
		return d.event.Tenant != tenant
	}
}

// knownTenants has enough of the installation's tenants to show whether there is another beside the heavy ones. Only
// then does it help to park an import at the only destination. The zero value is empty, and it is safe for concurrent
// use.
type knownTenants struct {
	keys atomic.Pointer[[]outbox.TenantKey]
}

var withoutTenant = outbox.KeyOfTenant("")

func (k *knownTenants) add(key outbox.TenantKey) {
	for {
		var keys []outbox.TenantKey
		before := k.keys.Load()
		if before != nil {
			keys = *before
		}
		if len(keys) > maxHeavyTenants || slices.Contains(keys, key) {
			return
		}
		if k.keys.CompareAndSwap(before, new(append(slices.Clip(keys), key))) {
			return
		}
	}
}

// list returns nothing until an event has had a tenant. The caller must not change the slice.
func (k *knownTenants) list() []outbox.TenantKey {
	keys := k.keys.Load()
	if keys == nil || len(*keys) == 1 && (*keys)[0] == withoutTenant {
		return nil
	}
	return *keys
}

// Tenants returns a few of the tenants that have had events, for AddTenants of the next leader. The list only grows.
func (d *Dispatcher) Tenants() []outbox.TenantKey { return d.tenants.list() }

// AddTenants notes tenants that an earlier leader has seen.
func (d *Dispatcher) AddTenants(keys []outbox.TenantKey) {
	for _, key := range keys {
		d.tenants.add(key)
	}
}

// hasTurns reports whether tenants share the destination.
func (d *destination) hasTurns() bool {
	return d.current.Load().Tenant == "" && len(d.lanes.shared.tenants.list()) > 0
}

// turn returns the value of outbox.Parking.Turn.
func (d *delivery) turn() outbox.TenantKey {
	if !d.destination.hasTurns() {
		return 0
	}
	return outbox.KeyOfTenant(d.event.Tenant)
}
