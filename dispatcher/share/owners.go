package share

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// Backlog counts the deliveries that a destination has in memory.
type Backlog struct {
	byTenant, byAggregate map[string]int
	total                 int
}

// NewBacklog returns an empty Backlog.
func NewBacklog() *Backlog {
	return &Backlog{byTenant: make(map[string]int), byAggregate: make(map[string]int)}
}

// AddLane counts the deliveries of one lane.
func (b *Backlog) AddLane(tenant, aggregate string, deliveries int) {
	b.total += deliveries
	b.byTenant[tenant] += deliveries
	if deliveries > 1 {
		b.byAggregate[aggregate] = deliveries
	}
}

// Owners are the tenants and the aggregates that have nearly all of a destination's backlog, the largest first. Each
// list is empty if the backlog is evenly mixed.
type Owners struct {
	Tenants, Aggregates []string
	// Hot is the largest of the aggregates, if it would be heavy as a tenant.
	Hot string
}

const (
	// A tenant is heavy if it has more than this part of a backlog.
	heavyPart = 16
	// maxHeavyTenants is the number of tenants beyond which a backlog counts as evenly mixed.
	maxHeavyTenants = 3
	// Aggregates are heavy if they are too few to keep a receiver busy, because each has one request at a time. So their
	// part follows the destination's limit, between these bounds.
	minLanes, maxLanes = 64, 1024
)

// Owners returns the owners of the backlog of a destination with a limit of deliveries in flight.
func (b *Backlog) Owners(limit int) Owners {
	found := Owners{
		Tenants:    b.heavyAmong(b.byTenant, heavyPart),
		Aggregates: b.heavyAmong(b.byAggregate, min(max(minLanes, limit), maxLanes)),
	}
	if len(found.Tenants) > maxHeavyTenants {
		found.Tenants = nil
	}
	if len(found.Aggregates) > 0 && heavyPart*b.byAggregate[found.Aggregates[0]] > b.total {
		found.Hot = found.Aggregates[0]
	}
	return found
}

// heavyAmong returns the keys that have more than a part of the backlog, if they have three quarters of it together.
func (b *Backlog) heavyAmong(counts map[string]int, part int) (heavy []string) {
	together := 0
	for key, count := range counts {
		if part*count > b.total {
			heavy, together = append(heavy, key), together+count
		}
	}
	if 4*together < 3*b.total {
		return nil
	}
	slices.SortFunc(heavy, func(x, y string) int { return cmp.Or(counts[y]-counts[x], cmp.Compare(x, y)) })
	return heavy
}

// AreFew reports whether events can follow that would be sent at once: those of a tenant that is no owner, or of a new
// aggregate, which can come at any time.
func (o Owners) AreFew(knownTenants int) bool {
	return len(o.Tenants) > 0 && len(o.Tenants) < knownTenants || len(o.Aggregates) > 0
}

// Known has enough of the installation's tenants to show whether there is another beside the owners of a backlog. Only
// then does it help to park that backlog at the only destination. The zero value is empty. It is safe for concurrent
// use.
type Known struct {
	tenants atomic.Pointer[[]outbox.TenantKey]
}

// AddTenant notes a tenant. Only the first few are kept.
func (k *Known) AddTenant(key outbox.TenantKey) {
	for {
		before := k.tenants.Load()
		var keys []outbox.TenantKey
		if before != nil {
			keys = *before
		}
		if len(keys) > maxHeavyTenants || slices.Contains(keys, key) {
			return
		}
		if k.tenants.CompareAndSwap(before, new(append(slices.Clip(keys), key))) {
			return
		}
	}
}

var withoutTenant = outbox.KeyOfTenant("")

// Tenants returns nothing until an event has had a tenant. The caller must not change the slice.
func (k *Known) Tenants() []outbox.TenantKey {
	keys := k.tenants.Load()
	if keys == nil || len(*keys) == 1 && (*keys)[0] == withoutTenant {
		return nil
	}
	return *keys
}
