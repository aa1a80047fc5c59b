package wiring

import (
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

// rowDestinations creates dispatcher destinations from rows. It implements dynamic.Factory.
type rowDestinations struct {
	Destinations
	keys     destination.Keys
	schedule []time.Duration // for rows without their own schedule
	parsed   config.SettingsCache
}

// Create returns the destination of a row, without its sender.
func (r *rowDestinations) Create(row destination.Row) (dispatcher.Destination, error) {
	d, err := r.Config.DynamicDestination(r.keys, row, r.parsed.Parse)
	if err != nil {
		return dispatcher.Destination{}, err
	}
	r.addToRoster(&d, row.ID)
	return r.fromConfig(row, &d), nil
}

// CreatePaused returns a destination that only parks the row's events. It needs none of the row's secrets.
func (r *rowDestinations) CreatePaused(row destination.Row) (dispatcher.Destination, error) {
	settings, err := r.parsed.Parse(row.Settings)
	if err != nil {
		return dispatcher.Destination{}, err
	}
	settings = r.Config.Inherit(row, settings)
	d, err := config.FromChecked(row, config.Destination{
		Ordering: settings.Ordering, OnDead: settings.OnDead, PayloadVersion: settings.PayloadVersion,
		Versions: settings.Versions,
	})
	if err != nil && !destination.IsRefused(err) {
		return dispatcher.Destination{}, err
	}
	r.Config.Subscribe(row, &d)
	created := r.fromConfig(row, &d)
	created.Paused = true
	_, err = match.New(created.Match)
	return created, err
}

func (r *rowDestinations) fromConfig(row destination.Row, d *config.Destination) dispatcher.Destination {
	if d.Retry.Schedule == nil {
		d.Retry.Schedule = r.schedule
	}
	created := r.withoutSender(d)
	created.Dynamic, created.ID, created.Tenant = true, row.ID, row.TenantName()
	return created
}

// Sender returns the sender of a row that Create has accepted. It parses the definition again to save memory: of ten
// thousand destinations, most are idle at any time.
func (r *rowDestinations) Sender(definition []byte) (sender.Sender, error) {
	row, err := destination.ParseRow(definition)
	if err != nil {
		return nil, err
	}
	if row, err = r.keys.Open(row); err != nil {
		return nil, err
	}
	settings, err := r.parsed.Parse(row.Settings)
	if err != nil {
		return nil, err
	}
	d, err := config.FromChecked(row, r.Config.Inherit(row, settings))
	if err != nil {
		return nil, err
	}
	return r.Destinations.Sender(&d)
}

// ReleaseIdle forgets the shared transports that no new sender has used since the given time.
func (r *rowDestinations) ReleaseIdle(since time.Time) { r.hosts.releaseIdle(since) }
