package dispatcher

import (
	"slices"

	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// A stream begins with a base: the dynamic destinations at its first position. After a gap, the base has all changes up
// to the moment at which the gap was closed, because the stream may lack some of them. So the base can be ahead of the
// events that follow it, and of the changes that the stream does have. This file corrects for both.

// base has what the dispatcher needs to know about the stream's base. The zero value corrects nothing.
type base struct {
	last  map[string]int64 // the id of each name's last change
	past  map[string]past  // by name
	until outbox.LSN       // Events from this position on are later than every change of the base.
}

// newBase builds each destination's versions from its changes.
func (d *Dispatcher) newBase(update *outbox.DestinationUpdate) base {
	b := base{last: make(map[string]int64), past: make(map[string]past), until: update.HistoryUntil}
	for _, change := range update.Changes {
		b.last[change.Name] = change.ID
	}
	for _, change := range update.History {
		change.Past = true
		snapshot, _ := outbox.ParseSnapshot(change.Snapshot) // A change without a snapshot sees nothing.
		v := version{xid: change.XID, snapshot: snapshot}
		if settings := d.options.Build(change); settings != nil {
			if matcher, err := match.New(settings.Match); err == nil {
				v.settings, v.matcher = settings, matcher
			}
		}
		b.past[change.Name] = append(b.past[change.Name], v)
	}
	return b
}

// admit reports whether a change of the stream is later than the base. If so, the order of the stream decides for that
// name from then on.
func (b base) admit(change outbox.DestinationChange) bool {
	if last, known := b.last[change.Name]; known && change.ID <= last {
		return false
	}
	delete(b.past, change.Name)
	return true
}

// past lists the versions that a destination had while unsent events were committed, the earliest first.
type past []version

// version has the settings of a destination from some transaction on.
type version struct {
	xid      int64 // the transaction that made the change; 0 if before every unsent event
	snapshot outbox.Snapshot
	settings *Destination // nil for none
	matcher  *match.Matcher
}

// at returns the version that applies to an event. A change applies to the transaction that made it, and to every
// transaction that had not ended at the time of the change.
func (p past) at(event *outbox.Event) (found version) {
	for _, v := range p {
		xid := event.BacklogXID
		if xid == 0 {
			xid = v.snapshot.Widen(event.Written.By)
		}
		if v.xid != 0 && v.xid != xid && v.snapshot.Sees(xid) {
			break
		}
		found = v
	}
	return found
}

// asCommitted corrects the deliveries of an event for the destinations that have changed since its commit.
func (d *Dispatcher) asCommitted(event *outbox.Event, matching []*delivery) []*delivery {
	past := d.registry.base.past
	if len(past) == 0 || event.Position.Commit >= d.registry.base.until || event.Origin == outbox.FromInbox {
		return matching
	}
	payload := &lazyPayload{}
	matching = slices.DeleteFunc(matching, func(d *delivery) bool { return past[d.destination.name()] != nil })
	for _, versions := range past {
		v := versions.at(event)
		if v.settings == nil || v.settings.Tenant != "" && v.settings.Tenant != event.Tenant || !v.matcher.Selects(event) {
			continue
		}
		known := d.registry.of(outbox.Recipient(v.settings.Name, v.settings.ID))
		if known == nil { // The destination was removed after the event's commit.
			var err error
			known, err = d.put(v.settings, false)
			if err != nil {
				continue
			}
			d.retire(known)
		}
		if made := known.deliver(event, known.current.Load(), payload).match(v.matcher, payload); made != nil {
			matching = append(matching, made)
		}
	}
	return matching
}
