package retention

import "time"

// DeleteSettled deletes expired outbox rows without the throttle.
var DeleteSettled = (*Cleaner).deleteSettled

// NextOutboxScan returns when Trim may search the outboxes again.
func (c *Cleaner) NextOutboxScan() time.Time { return c.outboxes.Next() }
