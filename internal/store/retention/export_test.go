package retention

import "time"

// DeleteSettled deletes expired outbox rows without the throttle.
var DeleteSettled = (*Cleaner).deleteSettled

// PostponeScans has the effect of slow scans of the relay's tables.
func PostponeScans(c *Cleaner) {
	for _, t := range []*Throttle{&c.parent, &c.late, &c.letters, &c.messages} {
		t.record(time.Minute)
	}
}

// NextOutboxScan returns when Trim may search the outboxes again.
func (c *Cleaner) NextOutboxScan() time.Time { return c.outboxes.next }
