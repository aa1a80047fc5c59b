package outbox

import "time"

// Delay returns the DeliverAt of an event that names the time at. rounding is the unit to which the column rounds its
// times, or 0.
//
// A time within one unit of the commit is no delay. For example, timestamptz(0) stores a now() of 12:00:00.6 as
// 12:00:01. That is after the commit, and as a delayed event the row would lose its order.
func Delay(at, commit time.Time, rounding time.Duration) time.Time {
	switch {
	case at.After(Never):
		return Never
	case at.After(commit) && at.Sub(commit) >= rounding:
		return at
	}
	return time.Time{}
}
