package destination

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// ErrTooMany means that a tenant has as many destinations as it may have.
var ErrTooMany = errors.New("the tenant has too many destinations")

// Status is a destination with its health.
type Status struct {
	Row
	FailingSince *time.Time
	PauseReason  *string // nil if the destination isn't paused
}

// OfTenant returns the destinations of a tenant, oldest first.
func (s *Store) OfTenant(ctx context.Context, tenant string) ([]Status, error) {
	scan := func(row pgx.CollectableRow) (status Status, err error) {
		status.Row, err = scanRowWith(row, &status.FailingSince, &status.PauseReason)
		if opened, err := s.o.Keys.Open(status.Row); err == nil { // A row that can't be opened is INVALID, and still listed.
			status.Row = opened
		}
		return status, err
	}
	return postgres.Select(ctx, s.o.Database, "list the destinations of a tenant", scan, s.sql(`
		SELECT `+rowColumns+`, (SELECT min(f.since) FROM {schema}.destination_failures f
			WHERE f.destination_id = d.id),
			(SELECT min(p.reason) FROM {schema}.paused_destinations p WHERE p.destination_id = d.id)
		FROM {schema}.destinations d LEFT JOIN {schema}.destination_rotations r ON `+rotationOf+`
		WHERE d.tenant = $1 ORDER BY d.id`), tenant)
}

// AddWithin inserts a destination unless its tenant has limit destinations already, and returns it as it is stored.
func (s *Store) AddWithin(ctx context.Context, r Row, limit int) (added Status, err error) {
	err = s.Transact(ctx, func(s *Store, _ pgx.Tx) error {
		// Without the lock, concurrent requests would each find room for one more.
		const lock = `SELECT pg_advisory_xact_lock(hashtextextended('cdc-relay tenant ' || $1, 0))`
		if err := s.exec(ctx, "lock the tenant", lock, r.Tenant); err != nil {
			return err
		}
		current, err := s.OfTenant(ctx, *r.Tenant)
		if err != nil {
			return err
		}
		if len(current) >= limit {
			return ErrTooMany
		}
		if err := s.Add(ctx, r); err != nil {
			return err
		}
		current, err = s.OfTenant(ctx, *r.Tenant)
		for _, stored := range current {
			if stored.Name == r.Name {
				added = stored
			}
		}
		return err
	})
	return added, err
}

// RemoveByID deletes a destination. Unlike a name, an id never passes to another tenant.
func (s *Store) RemoveByID(ctx context.Context, id string) error {
	return s.exec(ctx, "remove destination "+id, `DELETE FROM {schema}.destinations WHERE id = $1`, id)
}

// PauseTenants pauses each destination that the tenants get from now on. A second pause without a reason keeps that of
// the first.
func (s *Store) PauseTenants(ctx context.Context, tenants []string, reason string) error {
	return s.exec(ctx, "pause the tenants", `INSERT INTO {schema}.paused_tenants AS t (tenant, reason)
		SELECT DISTINCT unnest($1::text[]), $2::text
		ON CONFLICT (tenant) DO UPDATE SET reason = coalesce(nullif(excluded.reason, ''), t.reason)`, tenants, reason)
}

// AwaitWriters waits for the transactions that have changed a destination, and haven't ended yet.
func (s *Store) AwaitWriters(ctx context.Context) error {
	return s.withoutWriters(ctx, func(*Store, pgx.Tx) error { return nil })
}

// IsTenantPaused reports whether PauseTenants has paused a tenant.
func (s *Store) IsTenantPaused(ctx context.Context, tenant string) (bool, error) {
	return postgres.Get[bool](ctx, s.o.Database, "look up the pause of a tenant",
		s.sql(`SELECT EXISTS (SELECT FROM {schema}.paused_tenants WHERE tenant = $1)`), tenant)
}

// ResumeTenant ends PauseTenants. The tenant's destinations keep their own pauses.
func (s *Store) ResumeTenant(ctx context.Context, tenant string) error {
	return s.exec(ctx, "resume the tenant", `DELETE FROM {schema}.paused_tenants WHERE tenant = $1`, tenant)
}
