package dispatcher

import (
	"context"
	"slices"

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
		if update.Base || d.registry.base.admit(change) {
			d.applyChange(change, leaving)
		}
	}
	for known := range leaving {
		d.retire(known)
	}
	if update.Base {
		d.registry.base = d.newBase(update)
		for _, known := range d.registry.list() {
			known.invalidateLanes()
		}
		d.hasStaleLanes.Store(true)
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
	known, err := d.put(settings, existed) // The row may have been disabled or invalid.
	if err != nil {                        // Build has checked the settings, so this can't happen.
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
	return d.loadStaleLanes(ctx)
}

// FollowTable finds the dynamic destinations with a backlog whose rows are disabled or removed. The stream has that
// change behind the backlog, and would reach it only at the receiver's speed. So the backlog is parked without waiting
// for room, and not claimed. disabledAmong reads the table, and FollowTable reports whether it has found any row.
func (d *Dispatcher) FollowTable(
	ctx context.Context, disabledAmong func(ctx context.Context, ids []string) ([]string, error),
) (found bool, err error) {
	var behind []*destination
	var ids []string
	for _, known := range d.registry.list() {
		var isLimited bool
		known.lanes.locked(func() { isLimited = known.lanes.usage.Share().IsPartial() })
		if set := known.current.Load(); set.Dynamic && (isLimited || known.isDisabled.Load()) {
			behind, ids = append(behind, known), append(ids, set.ID)
		}
	}
	if len(behind) == 0 {
		return false, nil
	}
	disabled, err := disabledAmong(ctx, ids)
	if err != nil {
		return false, err
	}
	for i, known := range behind {
		isDisabled := slices.Contains(disabled, ids[i])
		known.isDisabled.Store(isDisabled && !known.current.Load().removed)
	}
	return len(disabled) > 0, nil
}
