package dispatcher

import (
	"context"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// applyDestinationUpdate applies changes of dynamic destinations that the stream brings. Later events wait meanwhile,
// so that each event goes to the destinations that existed at its commit.
func (d *Dispatcher) applyDestinationUpdate(update *outbox.DestinationUpdate) {
	if d.options.Build == nil {
		return
	}
	leaving := make(map[*destination]bool)
	if update.Base {
		for _, known := range d.registry.rows {
			leaving[known] = true
		}
		clear(d.registry.rows)
		clear(d.registry.changes)
	}
	for _, change := range update.Changes {
		d.applyChange(change, leaving)
	}
	for known := range leaving {
		d.retire(known)
	}
	if update.Base {
		d.registry.past = d.history(update.History)
		for _, known := range d.registry.list() {
			d.stale.add(known.recipient)
		}
	}
	d.registry.sweep()
}

// applyChange applies one change.
//
// A rename is two changes in one transaction: the first removes the old name, and the second adds the new name. So a
// destination that has lost its name is not retired at once. It waits in leaving until all changes are applied.
func (d *Dispatcher) applyChange(change outbox.DestinationChange, leaving map[*destination]bool) {
	rows, changes := d.registry.rows, d.registry.changes
	_, existed := changes[change.Name]
	changes[change.Name] = change
	if change.Definition == nil {
		delete(changes, change.Name)
	}
	if before := rows[change.Name]; before != nil {
		leaving[before] = true
		delete(rows, change.Name)
	}
	settings := d.options.Build(change)
	if settings == nil {
		return
	}
	if existed && d.registry.of(outbox.Recipient(settings.Name, settings.ID)) == nil { // The row was disabled or invalid.
		d.stale.add(outbox.Recipient(settings.Name, settings.ID))
	}
	known, err := d.put(settings)
	if err != nil { // Build has checked the settings, so this can't happen.
		d.options.Log.Error().Err(err).Str("destination", change.Name).Msg("could not apply the change of a destination")
		return
	}
	rows[settings.Name] = known
	delete(leaving, known)
}

// rebuildRows applies the last change of each row again, because Build may now return other settings.
func (d *Dispatcher) rebuildRows() {
	leaving := make(map[*destination]bool)
	for _, change := range d.registry.changes {
		d.applyChange(change, leaving)
	}
	for known := range leaving {
		d.retire(known)
	}
}

// refresh prepares changed destinations for the next event. It retries until that succeeds or ctx ends.
func (d *Dispatcher) refresh(ctx context.Context) error {
	select {
	case <-d.reloaded:
		d.rebuildRows()
	default:
	}
	recipients := d.stale.take()
	if len(recipients) == 0 {
		return nil
	}
	for {
		err := d.loadParked(ctx, recipients)
		if err == nil || ctx.Err() != nil {
			return ctx.Err()
		}
		d.options.Log.Error().Err(err).Msg("could not read which aggregates are parked; events wait")
		_ = backoff.Sleep(ctx, time.Second) // The next iteration checks ctx.
	}
}

// past lists the versions that a destination had while events of the backlog were committed, the earliest first.
type past []version

// version has the settings of a destination from some transaction on.
type version struct {
	xid      int64 // the transaction that made the change; 0 if before every event of the backlog
	snapshot outbox.Snapshot
	settings *Destination // nil for none
	matcher  *match.Matcher
}

// history builds each destination's versions from its changes.
func (d *Dispatcher) history(changes []outbox.DestinationChange) map[string]past {
	all := make(map[string]past)
	for _, change := range changes {
		change.Past = true
		snapshot, _ := outbox.ParseSnapshot(change.Snapshot) // A change without a snapshot sees nothing.
		v := version{xid: change.XID, snapshot: snapshot}
		if settings := d.options.Build(change); settings != nil {
			if matcher, err := match.New(settings.Match); err == nil {
				v.settings, v.matcher = settings, matcher
			}
		}
		all[change.Name] = append(all[change.Name], v)
	}
	return all
}

// at returns the version that applies to a transaction. A change applies to the transaction that made it, and to every
// transaction that had not ended at the time of the change.
func (p past) at(xid int64) (found version) {
	for _, v := range p {
		if v.xid != 0 && v.xid != xid && v.snapshot.Sees(xid) {
			break
		}
		found = v
	}
	return found
}

// asCommitted corrects the deliveries of a backlog's event for the destinations that have changed since its commit.
func (d *Dispatcher) asCommitted(event *outbox.Event, matching []*delivery) []*delivery {
	payload, past := &sharedPayload{}, d.registry.past
	matching = slices.DeleteFunc(matching, func(d *delivery) bool { return past[d.destination.name()] != nil })
	for _, versions := range past {
		v := versions.at(event.BacklogXID)
		if v.settings == nil || v.settings.Tenant != "" && v.settings.Tenant != event.Tenant || !v.matcher.Selects(event) {
			continue
		}
		known := d.registry.of(outbox.Recipient(v.settings.Name, v.settings.ID))
		if known == nil { // The destination was removed after the event's commit.
			var err error
			known, err = d.put(v.settings)
			if err != nil {
				continue
			}
			d.retire(known)
		}
		if made := known.deliver(event, known.current.Load()).match(v.matcher, payload); made != nil {
			matching = append(matching, made)
		}
	}
	return matching
}
