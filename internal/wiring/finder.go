package wiring

import (
	"context"
	"errors"
	"fmt"

	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/destination"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/replay"
)

// finder finds a destination by its name, in the file or among the rows.
type finder struct {
	cfg  *config.Config
	rows *destination.Store
}

// find also returns the row of a destination that isn't in the file.
func (f finder) find(ctx context.Context, name string) (d config.Destination, row *destination.Row, err error) {
	for _, d := range f.cfg.Destinations {
		if d.Name == name {
			return d, nil, nil
		}
	}
	if !f.cfg.DestinationsTable.Enabled {
		return d, nil, fmt.Errorf("%w: %q", operator.ErrUnknownDestination, name)
	}
	found, err := f.rows.Get(ctx, name)
	if errors.Is(err, destination.ErrNotFound) {
		err = fmt.Errorf("%w: %q", operator.ErrUnknownDestination, name)
	}
	if err != nil {
		return d, nil, err
	}
	if d, err = f.parse(found); err != nil {
		err = fmt.Errorf("destination %s: %w", name, err)
	}
	return d, &found, err
}

func (f finder) parse(row destination.Row) (config.Destination, error) {
	return fromRow(f.cfg, encryptionKeys(f.cfg), row, config.ParseSettings)
}

// CheckRow returns an error if a row is not a valid destination.
func (f finder) CheckRow(row destination.Row) error {
	_, err := f.parse(row)
	return err
}

func (f finder) rules(ctx context.Context, name string) (match.Rules, error) {
	d, _, err := f.find(ctx, name)
	return d.Wants(), err
}

// wants returns which events a destination receives, for a replay of those that it missed.
func (f finder) wants(ctx context.Context, name string) (w replay.Wants, err error) {
	d, row, err := f.find(ctx, name)
	if row != nil && err != nil || errors.Is(err, operator.ErrUnknownDestination) {
		return w, &replay.PermanentError{Err: err}
	}
	if err != nil {
		return w, err
	}
	matcher, err := match.New(d.Wants())
	if err != nil {
		return w, &replay.PermanentError{Err: fmt.Errorf("destination %s: match: %w", name, err)}
	}
	w.Match = func(e *outbox.Event) bool {
		wanted, err := matcher.Matches(e)
		return wanted && err == nil
	}
	if row != nil {
		w.Since, w.Tenant = row.CreatedAt, row.TenantName()
	}
	return w, nil
}
