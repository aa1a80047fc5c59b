package deadletter

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Paused returns the recipients that a person has paused. A release without ids pauses by name, and means the dynamic
// destination that had the name then.
func (s *Store) Paused(ctx context.Context) ([]string, error) {
	return postgres.Select(ctx, s.Database, "read paused destinations", pgx.RowTo[string],
		s.sql(`SELECT coalesce(nullif(p.destination_id, ''), p.name) FROM {paused_destinations} p
			UNION SELECT r.id FROM {paused_destinations} p JOIN {destinations} r USING (name)
				WHERE p.destination_id IS NULL AND {destination_since}(r.id) <= p.paused_at`))
}

// Pause pauses a destination for a reason that a person gives; id is "" for a static destination. A dynamic one that
// was renamed keeps its pause under the old name, which another can have by now: the pause of that one has its id as
// name.
func (s *Store) Pause(ctx context.Context, name, id, reason string) error {
	return s.exec(ctx, "pause destination "+name, `WITH known AS (UPDATE {paused_destinations} SET reason = @reason
			WHERE destination_id = @id AND (name = @name OR @id <> '') RETURNING name)
		INSERT INTO {paused_destinations} (name, destination_id, reason)
		SELECT CASE WHEN @id <> '' AND EXISTS (SELECT FROM {paused_destinations} p
			JOIN {destinations} r ON r.id = p.destination_id WHERE p.name = @name) THEN @id ELSE @name END, @id, @reason
		WHERE NOT EXISTS (SELECT FROM known)
		ON CONFLICT (name) DO UPDATE SET reason = excluded.reason, destination_id = excluded.destination_id,
		paused_at = now()`,
		pgx.NamedArgs{"name": name, "id": id, "reason": reason})
}

// Resume ends the pause of a destination.
func (s *Store) Resume(ctx context.Context, name, id string) error {
	return s.exec(ctx, "resume destination "+name, `DELETE FROM {paused_destinations} WHERE destination_id = @id
		AND @id <> ''
		OR name = @name AND coalesce(destination_id, '') IN ('', @id)`, pgx.NamedArgs{"name": name, "id": id})
}

func (s *Store) exec(ctx context.Context, operation, sql string, args pgx.NamedArgs) error {
	return postgres.Exec(ctx, s.Database, operation, s.sql(sql), args)
}
