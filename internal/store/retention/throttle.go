package retention

import "time"

// Throttle limits scans of large tables to a hundredth of the time. It is not safe for concurrent use.
type Throttle struct {
	next     time.Time
	exempted time.Duration // of the running scan
}

// Do calls scan if enough time has passed since the last scan, and returns its error. The first call always scans.
func (t *Throttle) Do(scan func() error) error {
	if !t.isDue() {
		return nil
	}
	began := time.Now()
	t.exempted = 0
	err := scan()
	t.record(time.Since(began) - t.exempted)
	return err
}

// exempt keeps the time since a moment of the running scan from postponing the next scan. That time went into deleting,
// and a later scan would have even more to delete.
func (t *Throttle) exempt(since time.Time) { t.exempted += time.Since(since) }

func (t *Throttle) isDue() bool { return !time.Now().Before(t.next) }

// record postpones the next scan by 99 times the duration of the last scan.
func (t *Throttle) record(took time.Duration) { t.next = time.Now().Add(99 * took) }
