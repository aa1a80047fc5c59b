package dispatcher

import (
	"slices"
	"sync/atomic"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// knownOwners has enough of the installation's tenants and aggregates to show whether there is another beside the
// owners of a backlog. Only then does it help to park that backlog at the only destination. The zero value is empty,
// and it is safe for concurrent use.
type knownOwners struct {
	tenants    smallSet[outbox.TenantKey]
	aggregates smallSet[string] // since this process has begun to lead
}

func (k *knownOwners) note(e *outbox.Event) {
	k.tenants.add(outbox.KeyOfTenant(e.Tenant), maxHeavyTenants+1)
	k.aggregates.add(e.Key(), heavyPart)
}

var withoutTenant = outbox.KeyOfTenant("")

// listTenants returns nothing until an event has had a tenant.
func (k *knownOwners) listTenants() []outbox.TenantKey {
	keys := k.tenants.list()
	if len(keys) == 1 && keys[0] == withoutTenant {
		return nil
	}
	return keys
}

// Tenants returns a few of the tenants that have had events, for AddTenants of the next leader. The list only grows.
func (d *Dispatcher) Tenants() []outbox.TenantKey { return d.known.listTenants() }

// AddTenants notes tenants that an earlier leader has seen.
func (d *Dispatcher) AddTenants(keys []outbox.TenantKey) {
	for _, key := range keys {
		d.known.tenants.add(key, maxHeavyTenants+1)
	}
}

// smallSet keeps the first few different values. Each event reads it, so it needs no lock.
type smallSet[T comparable] struct {
	values atomic.Pointer[[]T]
}

func (s *smallSet[T]) add(value T, limit int) {
	for {
		before := s.values.Load()
		values := s.list()
		if len(values) >= limit || slices.Contains(values, value) {
			return
		}
		if s.values.CompareAndSwap(before, new(append(slices.Clip(values), value))) {
			return
		}
	}
}

// list returns the values. The caller must not change the slice.
func (s *smallSet[T]) list() []T {
	if values := s.values.Load(); values != nil {
		return *values
	}
	return nil
}
