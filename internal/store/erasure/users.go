package erasure

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// The audit log names the users of a tenant's portal in two ways: the actor "portal TENANT USER", and the detail of a
// link. Names can have spaces, so only the detail says which tenant an actor belongs to.
const (
	isPortalUser = `starts_with(actor, 'portal ' || $1::text || ' ')`
	namesUser    = `detail ->> 'tenant' = $1::text AND (` + isPortalUser + `
		OR action = 'portal.link' AND detail ? 'user')`
)

// IsWholeTenant reports whether the selection covers a tenant in all outboxes, and so the users of its portal.
func (s Selection) IsWholeTenant() bool { return s.Tenant != "" && s.Outbox == "" }

// findUsers counts the entries of the audit log that name portal users of the tenant.
func (s *Store) findUsers(ctx context.Context, tx pgx.Tx, p *Plan) error {
	if !p.IsWholeTenant() {
		return nil
	}
	n, err := postgres.Get[int](ctx, tx, "read the audit log",
		s.sql(`SELECT count(*) FROM {schema}.audit WHERE `+namesUser), p.Tenant)
	if n > 0 {
		p.Tables = append(p.Tables, Count{s.o.Schema + ".audit", n})
	}
	return err
}

// eraseUsers removes the names of the tenant's portal users from the audit log, and keeps the entries.
func (s *Store) eraseUsers(ctx context.Context, tx pgx.Tx, p *Plan) error {
	if !p.IsWholeTenant() {
		return nil
	}
	return postgres.Exec(ctx, tx, "erase portal users from the audit log", s.sql(`UPDATE {schema}.audit
		SET actor = CASE WHEN `+isPortalUser+` THEN 'portal ' || $1::text ELSE actor END, detail = detail - 'user'
		WHERE `+namesUser), p.Tenant)
}
