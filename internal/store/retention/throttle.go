package retention

import "time"

// Throttle limits scans of large tables to a hundredth of the time. It is not safe for concurrent use.
type Throttle struct{ next time.Time }

// Do calls scan if enough time has passed since the last scan, and returns its error. The first call always scans.
func (t *Throttle) Do(scan func() error) error {
	if !t.isDue() {
		return nil
	}
	began := time.Now()
	err := scan()
	t.record(time.Since(began))
	return err
}

func (t *Throttle) isDue() bool { return !time.Now().Before(t.next) }

// record postpones the next scan by 99 times the duration of the last scan.
func (t *Throttle) record(took time.Duration) { t.next = time.Now().Add(99 * took) }
