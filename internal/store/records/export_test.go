package records

import "time"

// PostponeScans has the effect of slow scans of the delivery log.
func (c *Trimmer) PostponeScans() {
	c.parent.Record(time.Minute)
	c.late.Record(time.Minute)
}
