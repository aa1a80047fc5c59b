package share

import (
	"time"

	"github.com/cdc-relay/cdc-relay/internal/flow"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// Usage is the part of the window that one destination uses, and its share. The zero value is empty, and has the whole
// window.
type Usage struct {
	total Size
	// byTenant is nil until two tenants have had deliveries at the same time. Until then, all are those of only.
	byTenant map[string]Size
	only     string

	share         Share
	partialAt     time.Time // when the destination last lost the whole window
	exceededAt    time.Time // when the share last made it park a delivery
	unthrottledAt time.Time // when it was last seen in another state than Throttled
	behindAt      time.Time // when it was last late, or had a backlog of letters
}

// caughtUpAfter is how long a destination must have parked nothing and kept up before its share ends.
const caughtUpAfter = 2 * time.Second

func (s Size) plus(e *outbox.Event, n int) Size { return Size{s.Events + n, s.Bytes + n*e.Size()} }

// Add adds an event, or with -1 subtracts it.
func (u *Usage) Add(e *outbox.Event, n int) {
	if u.byTenant == nil && u.total.Events > 0 && e.Tenant != u.only {
		u.byTenant = map[string]Size{u.only: u.total}
	}
	u.total, u.only = u.total.plus(e, n), e.Tenant
	if u.byTenant == nil {
		return
	}
	ofTenant := u.byTenant[e.Tenant].plus(e, n)
	if ofTenant.Events == 0 {
		delete(u.byTenant, e.Tenant)
	} else {
		u.byTenant[e.Tenant] = ofTenant
	}
}

// Events returns the number of the destination's deliveries in the window.
func (u *Usage) Events() int { return u.total.Events }

// Share returns the last value of SetShare.
func (u *Usage) Share() Share { return u.share }

// SetShare replaces the share.
func (u *Usage) SetShare(s Share, now time.Time) {
	if s.IsPartial() && !u.share.IsPartial() {
		u.partialAt, u.behindAt = now, now
	}
	u.share = s
}

// ExceedsShare reports whether a new event doesn't fit. Even if the share is used up, each tenant may have an equal
// part of it, so that one tenant's import doesn't park the events of the others.
func (u *Usage) ExceedsShare(e *outbox.Event) bool {
	if !u.share.IsPartial() || u.total.Events < u.share.Events && u.total.Bytes < u.share.Bytes {
		return false
	}
	own, tenants := u.byTenant[e.Tenant], len(u.byTenant)
	if u.byTenant == nil && u.total.Events > 0 {
		tenants = 1
		if e.Tenant == u.only {
			own = u.total
		}
	}
	own = own.plus(e, 1)
	if own.Events == 1 {
		tenants++
	}
	return own.Events > u.share.Events/tenants || own.Bytes > u.share.Bytes/tenants
}

// FitsTwiceTheShare reports whether a new event would fit if the share had twice as many events. Its bytes
// stay the same, because they can be half of the window.
func (u *Usage) FitsTwiceTheShare(e *outbox.Event) bool {
	return u.total.Events/2 < u.share.Events && u.total.Bytes+e.Size() <= u.share.Bytes
}

// NoteParked notes that the share has made the destination park a delivery.
func (u *Usage) NoteParked(now time.Time) { u.exceededAt = now }

// Complete adds what follows from the destination's past to its measured load. hasLetters says whether it has a backlog
// of letters.
func (u *Usage) Complete(l *Load, now time.Time, window Size, hasLetters bool) {
	l.deliveries = u.total.Events
	if 2*MaxWindowWait.Seconds()*max(l.Rate, l.Throughput) >= float64(window.Events) {
		l.Waited = l.Queued // Parking gains little at this speed, so the whole wait must be the receiver's.
	}
	if l.State != flow.Throttled || u.unthrottledAt.IsZero() {
		u.unthrottledAt = now
	}
	l.throttledFor = now.Sub(u.unthrottledAt)
	if l.isLate() || hasLetters {
		u.behindAt = now
	}
	if u.share.IsPartial() {
		l.partialFor, l.isExceeding = now.Sub(u.partialAt), now.Sub(u.exceededAt) < caughtUpAfter
		l.isCatchingUp = l.isExceeding || now.Sub(u.behindAt) < caughtUpAfter
	}
}
