// Package throttle keeps periodic scans of large tables from burdening a server.
package throttle

import "time"

// Scans limits scans of large tables to a hundredth of the time. It is not safe for concurrent use.
type Scans struct {
	next     time.Time
	exempted time.Duration // of the running scan
}

// Do calls scan if enough time has passed since the last scan, and returns its error. The first call always scans.
func (t *Scans) Do(scan func() error) error {
	if !t.IsDue() {
		return nil
	}
	began := time.Now()
	t.exempted = 0
	err := scan()
	t.Record(time.Since(began) - t.exempted)
	return err
}

// Exempt keeps the time since a moment of the running scan from postponing the next scan. That time went into deleting,
// and a later scan would have even more to delete.
func (t *Scans) Exempt(since time.Time) { t.exempted += time.Since(since) }

// Next returns when the next scan may begin.
func (t *Scans) Next() time.Time { return t.next }

// IsDue reports whether the next scan may begin.
func (t *Scans) IsDue() bool { return !time.Now().Before(t.next) }

// Record postpones the next scan by 99 times the duration of the last scan.
func (t *Scans) Record(took time.Duration) { t.next = time.Now().Add(99 * took) }

// InBatches repeats a deletion until its batch is not full. Only the last statement, which reads the whole table,
// counts for the throttle. Otherwise many deletions would postpone the next run, which would have even more to delete.
func (t *Scans) InBatches(batch int64, deleteBatch func() (int64, error)) error {
	for t.IsDue() {
		began := time.Now()
		deleted, err := deleteBatch()
		if err != nil {
			return err
		}
		if deleted < batch {
			t.Record(time.Since(began))
			break
		}
	}
	return nil
}
