// Package share decides how much of the window each destination may use. It does no I/O, reads no clock and starts no
// goroutine: the dispatcher measures, and parks what exceeds a share.
//
// A delivery of the stream holds two things that all destinations need: a part of the window, and the slot, which must
// pass a letter before the letter can be claimed. Parking releases both, but costs more than delivering. So a late
// destination loses the whole window only if that helps another event.
//
// For example, a customer imports 20,000 events, and its receiver takes 250 a second. After 2 s its deliveries are
// late, the window is full, and other customers' receivers are idle. So the import is parked, and reading continues.
// If the importer's destination is the only one, reading waits instead, and nothing is parked.
//
//	whole window ── late, and another event waits ──► lagging ── ten minutes, or throttled ──► saturated
//	      ▲─────────────────── caught up ────────────────┴─────────────────────────────────────────┘
package share

import (
	"math"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/flow"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

const (
	// MaxWindowWait is how long a delivery may wait in the window for its request before it is late.
	MaxWindowWait = 2 * time.Second
	// SlowResponse is how long a delivery may wait in the window for its response. It is then parked, and its attempt
	// continues.
	SlowResponse = 2 * time.Second
	// longWait is how long a delivery may hold WAL if no other event waits for it.
	longWait = time.Minute
	// slowAfter is the time after which a destination that has not caught up is slow, and not just busy.
	slowAfter = 10 * time.Minute
	// slowIfThrottledFor is the same for a receiver that refuses requests. A brief refusal says nothing about its speed.
	slowIfThrottledFor = 10 * time.Second
)

// Size is an amount of events.
type Size struct{ Events, Bytes int }

// Share is how much of the window a destination may use.
type Share struct {
	Size
	// Reason is why late deliveries are parked, and those beyond the share. With ParkedLagging they must fit into the
	// Room, and don't count against their tenant.
	Reason outbox.ParkReason
}

var (
	// Whole parks nothing.
	Whole = Share{Size: Size{math.MaxInt, math.MaxInt}}
	// None parks all deliveries that the Room takes.
	None = Share{Reason: outbox.ParkedLagging}
)

// IsPartial reports whether late deliveries are parked.
func (s Share) IsPartial() bool { return s.Reason != "" }

// IsLagging reports whether the parked deliveries must fit into the Room.
func (s Share) IsLagging() bool { return s.Reason == outbox.ParkedLagging }

// Load describes a destination at one moment.
type Load struct {
	flow.Status
	Throughput  float64       // deliveries a second, lately
	Queued      time.Duration // the longest wait of a delivery in its lane
	Waited      time.Duration // the same, with a part of its wait in the WAL
	HasLongLane bool          // Most deliveries of an aggregate will be late.
	Bottleneck  Bottleneck
	IsRemoved   bool
	IsDisabled  bool // in its table, whether or not the stream has reached that change
	// IsUneven means that the backlog belongs to a few tenants or aggregates. An event of another would be sent at once.
	IsUneven bool
	HotLanes int // the number of those aggregates
	// AwaitsSlot means that the destination has due letters, and letters that the slot has not passed.
	AwaitsSlot bool

	// Usage.Complete sets these fields. The last three are zero while the destination has the whole window.
	deliveries   int // in the window
	throttledFor time.Duration
	partialFor   time.Duration
	isCatchingUp bool
	isExceeding  bool // New deliveries were parked lately.
}

func (l Load) isLate() bool { return l.Waited > MaxWindowWait || l.HasLongLane }

// HasBacklog reports whether the destination is late, or is still sending what was parked for that.
func (l Load) HasBacklog() bool { return l.isLate() || l.isCatchingUp }

// mustWaitLong reports whether the rate_limit will hold deliveries beyond longWait, which parks them anyway.
func (l Load) mustWaitLong() bool {
	return l.Bound == flow.ByRateLimit && float64(l.deliveries) > l.Rate*longWait.Seconds()
}

// couldSendMore reports whether the destination would gain from further reading. Its bound is well below MaxWindowWait,
// because destinations with the same backlog don't become late at the same instant.
func (l Load) couldSendMore() bool {
	if l.IsRemoved || l.State == flow.Paused || l.State == flow.Down || !l.HeldUntil.IsZero() {
		return false
	}
	return l.IsUneven || l.Queued <= MaxWindowWait/4 && !l.isExceeding
}

// Pressure is what concerns all destinations.
type Pressure struct {
	IsCrowded     bool // The window is nearly full.
	IsSlotAwaited bool // by a repair, or by a stream that starts again
}

// demand is what other events need from a late destination.
type demand struct {
	isPossible bool // Some destination could send more.
	isUrgent   bool // An event waits for the window or for the slot.
}

func demandOf(loads []Load, p Pressure) demand {
	isPossible := slices.ContainsFunc(loads, Load.couldSendMore)
	if p.IsCrowded {
		return demand{isPossible, isPossible}
	}
	return demand{isPossible, p.IsSlotAwaited || slices.ContainsFunc(loads, func(l Load) bool { return l.AwaitsSlot })}
}

// strainsRelay reports whether the destination is late for lack of processors or of the database, so that parking would
// add to the cause. One or two lanes can't keep the database busy. If others do, each gets only one outcome into a
// batch, and would hold the slot for as long as that lasts.
func (l Load) strainsRelay() bool {
	return l.Bottleneck == atProcessors || l.Bottleneck == atDatabase && (l.HotLanes == 0 || l.HotLanes > 2)
}

// needsShare reports whether the destination gets only a share.
func (l Load) needsShare(others demand) bool {
	switch {
	case l.Waited > longWait, l.isLate() && (l.State == flow.Throttled || l.mustWaitLong()):
		return true
	case l.isCatchingUp: // Parking itself keeps the database busy, so that is no reason to stop.
		return l.Bottleneck != atProcessors
	case !l.isLate(), l.strainsRelay():
		return false
	}
	isParkedAnyway := l.ResponseTime > SlowResponse // during each attempt
	return others.isUrgent || others.isPossible && isParkedAnyway
}

// waitsForRoom reports whether a destination with a share is only busy. The events of a slow or stopped one are
// parked whatever the Room says, or the others would wait for it without end.
func (l Load) waitsForRoom() bool {
	isWell := l.State == flow.Healthy || l.State == flow.Throttled && l.throttledFor < slowIfThrottledFor
	return isWell && !l.IsDisabled && l.partialFor < slowAfter
}

// Divide returns the share of each destination.
//
// A share is the destination's limit of deliveries in flight, plus the deliveries that it sends in MaxWindowWait. For
// example, a limit of 4 and 10 deliveries a second give 4 + 2 × 10 events. The destinations with a share divide half
// of the window among them.
func Divide(window Size, loads []Load, p Pressure) []Share {
	others := demandOf(loads, p)
	partial := 0
	for _, l := range loads {
		if l.needsShare(others) {
			partial++
		}
	}
	half := max(1, window.Events/2)
	shares := slices.Repeat([]Share{Whole}, len(loads))
	for i, l := range loads {
		if !l.needsShare(others) {
			continue
		}
		events := min(l.Limit+int(l.Throughput*MaxWindowWait.Seconds()), max(l.Limit, half/partial), half)
		shares[i] = Share{Size{events, max(1, window.Bytes/2/partial)}, outbox.ParkedLagging}
		if !l.waitsForRoom() {
			shares[i].Reason = outbox.ParkedSaturated
		}
	}
	return shares
}
