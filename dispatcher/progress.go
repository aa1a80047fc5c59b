package dispatcher

import "time"

// Progress says whether a destination keeps up with the events that it has in memory. Unknown times are zero.
type Progress struct {
	Oldest    time.Time // when the oldest unfinished delivery of the stream was queued
	FreeSince time.Time // the same for the deliveries of any kind that don't wait for a retry

	Arriving, Delivering float64 // events a second, lately
}

// progress reads only the beginning of each lane.
func (l *lanes) progress() (p Progress) {
	l.mu.Lock()
	defer l.mu.Unlock()
	note := func(oldest *time.Time, d *delivery) {
		if oldest.IsZero() || d.queuedAt.Before(*oldest) {
			*oldest = d.queuedAt
		}
	}
	visit := func(of *lane) {
		for i := range min(2, of.queue.Len()) {
			d := of.queue.At(i)
			if d.isInWindow() && !d.hasHadRound { // Later rounds follow the event's own schedule.
				note(&p.Oldest, d)
			}
			if of.state != laneWaiting && !of.queue.Front().hasHadRound {
				note(&p.FreeSince, d)
			}
		}
	}
	for _, of := range l.byKey {
		visit(of)
	}
	for _, of := range l.sending {
		visit(of)
	}
	for _, ready := range []*readyLanes{&l.ready, &l.replays} { // They have the unordered lanes.
		for _, g := range ready.groups {
			visit(g.lanes.Front())
		}
	}
	p.Arriving, p.Delivering = l.arrived.rate(l.now()), l.delivered.rate(l.now())
	return p
}

// meter measures a rate over the last one or two periods. Counting reads no clock, so rate begins the periods.
type meter struct {
	count, countBefore int
	began, beganBefore time.Time
}

func (m *meter) rate(now time.Time) (perSecond float64) {
	const period = 20 * time.Second
	switch {
	case m.began.IsZero():
		*m = meter{began: now, beganBefore: now}
	case now.Sub(m.began) >= period:
		*m = meter{countBefore: m.count, began: now, beganBefore: m.began}
	}
	return float64(m.count+m.countBefore) / max(1, now.Sub(m.beganBefore).Seconds())
}
