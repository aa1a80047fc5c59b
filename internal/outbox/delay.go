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

// Undated describes a streamed row from before its table had the column deliver_at under that name. Either the column
// was added since, or it is one of Times and was renamed.
type Undated struct {
	Table     uint32 // the OID, which stays the same if the table is renamed
	Columns   Columns
	IsPattern bool // The table is one of many, so its faults must not stop the stream.
	// Times has the row's columns that could be a timestamp, without created_at and processed_at. A value that is NULL or
	// no timestamp is zero.
	Times map[string]time.Time
}
