package dispatcher

import "github.com/cdc-relay/cdc-relay/internal/outbox"

// Settled notes outcomes that are recorded. One goroutine at a time calls it, and it doesn't wait.
func (d *Dispatcher) Settled(batch []outbox.Outcome) {
	defer d.mayDispatch.Send()
	hasLetters, replayed := false, false
	runEnded := make(map[*destination]bool) // A claimed lane has no letter left in memory.
	for i := range batch {
		o := &batch[i]
		d.window.NoteSettled(o)
		d.room.NoteSettled(o)
		if o.Parking.IsRationed {
			<-d.ration
		}
		if !o.Kind.HasLetter() && o.Result != outbox.Scheduled && o.Result != outbox.Dead && o.Result != outbox.Repeated {
			continue // Most outcomes don't concern the dead letters.
		}
		known := d.registry.of(o.Recipient())
		if ongoing := o.Parking.Ongoing; ongoing != nil {
			if known != nil {
				known.claimer.add(ongoing.LetterID, loadedLetter{lane: o.Lane(), slow: true, discarded: ongoing.Discarded})
			}
			close(ongoing.Recorded)
		}
		hasLetters, replayed = true, replayed || o.Kind == outbox.KindReplay
		if known == nil {
			continue
		}
		known.recorded(o)
		if o.Kind.HasLetter() && o.Parking.NextLetter == 0 {
			runEnded[known] = true
		}
	}
	if !hasLetters {
		return
	}
	d.poller.stale.Store(true)
	d.poller.balancer.noteSettled()
	if replayed { // The new letter may be in front of a lane that is in memory.
		d.poller.changed.Send()
	}
	for known := range runEnded {
		if known.needsPoll() {
			d.pollNow.Send()
		}
	}
}

// recorded updates claims and lanes after an outcome was written to the dead letters.
func (d *destination) recorded(o *outbox.Outcome) {
	d.claimer.recorded(o)
	key, ordered := o.Event.Lane()
	if !ordered || !o.Ordered {
		return
	}
	if o.Result == outbox.Dead && !o.Parking.HoldsLane {
		d.lanes.unblock(key)
	}
	d.lanes.locked(func() {
		if o.Parking.HoldsLane {
			d.lanes.parked.NoteRecorded(key)
		}
		// A lane is not free while its next letter is claimed.
		if o.Kind.HasLetter() && o.Result != outbox.Scheduled && o.Parking.NextLetter == 0 {
			d.lanes.parked.NoteEnded(key)
		}
	})
}
