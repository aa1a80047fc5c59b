package dispatcher

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/share"
	"github.com/cdc-relay/cdc-relay/internal/lib/wakeup"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// balancer gives each destination its share of the window, and has the excess parked. It has a goroutine of its own,
// because parking waits for the settler, and claims must not.
type balancer struct {
	*environment
	due  wakeup.Signal // rebalances before the next tick
	last time.Time

	dueNow     atomic.Pointer[[]string] // see poller.dueNow; nil before the first poll
	confirmed  atomic.Uint64            // the LSN of NoteConfirmed
	awaited    atomic.Uint64            // the LSN of AwaitSlot
	isShedding atomic.Bool              // Late deliveries wait until the previous part is recorded.
}

func (b *balancer) run(destinations *registry, stopping <-chan struct{}) {
	b.last = time.Now()
	for ticks := time.Tick(pollInterval); ; b.rebalance(destinations.list()) {
		select {
		case <-ticks:
		case <-b.due:
		case <-stopping:
			return
		}
	}
}

func (b *balancer) rebalance(all []*destination) {
	loads := b.measure(all)
	shares := share.Divide(b.window.Size, loads, share.Pressure{
		IsCrowded: b.window.IsCrowded(), IsSlotAwaited: b.awaited.Load() > b.confirmed.Load() || b.options.StreamAwaitsAll(),
	})
	for i, d := range all {
		if d.options.WaitInPlace {
			shares[i] = share.Whole
		}
		d.lanes.setShare(shares[i])
		d.lanes.offerTrial()
	}
	if slices.ContainsFunc(all, func(d *destination) bool { return d.lanes.isReturnOverdue() }) {
		for _, d := range all {
			d.lanes.parkReturning()
		}
	}
	// A whole window at once would keep the outcomes of other destinations from the settler.
	part := max(1, b.window.Size.Events/8)
	for _, d := range all {
		if !d.options.WaitInPlace && d.lanes.parkOverdue(part, d.current.Load().lease()) {
			b.isShedding.Store(true)
		}
	}
	if !slices.ContainsFunc(shares, share.Share.IsLagging) {
		b.room.NoteNoneLags()
	}
	b.mayDispatch.Send()
}

func (b *balancer) measure(all []*destination) []share.Load {
	dueNow := *cmp.Or(b.dueNow.Load(), &[]string{})
	m := measurement{period: max(time.Since(b.last), time.Millisecond)}
	b.last = time.Now()
	if b.options.SchedulingDelay != nil {
		m.schedulingDelay = b.options.SchedulingDelay()
	}
	loads := make([]share.Load, len(all))
	for i, d := range all {
		_, isListed := slices.BinarySearch(dueNow, d.recipient)
		isDue := isListed && d.takesClaims()
		has := d.claimer.stock()
		awaitsSlot := isDue && b.isUnconfirmed(has)
		m.letters, m.expectsLetters, m.tenants = has.letters, awaitsSlot, 1
		if d.hasTurns() {
			m.tenants = len(b.known.Tenants())
		}
		loads[i] = d.lanes.measure(m)
		loads[i].IsDisabled = d.isDisabled.Load()
		loads[i].IsRemoved, loads[i].AwaitsSlot = d.current.Load().removed, awaitsSlot
	}
	return loads
}

// isUnconfirmed reports whether the slot has yet to pass a letter that this process has seen.
func (b *balancer) isUnconfirmed(has stock) bool {
	return has.latest.commit != 0 && uint64(has.latest.commit) >= b.confirmed.Load()
}

func (b *balancer) noteSettled() {
	if b.isShedding.Swap(false) {
		b.due.Send()
	}
}

// NoteConfirmed takes a new position of the slot. It may be called from any goroutine, and doesn't wait.
func (d *Dispatcher) NoteConfirmed(position outbox.LSN) {
	d.poller.balancer.confirmed.Store(uint64(position))
	if d.poller.awaitsSlot.Swap(false) {
		d.poller.slotMoved.Send()
	}
}

// AwaitSlot says that a repair can't begin until the slot has reached a position. It may be called from any goroutine.
func (d *Dispatcher) AwaitSlot(position outbox.LSN) {
	d.poller.balancer.awaited.Store(uint64(position))
}
