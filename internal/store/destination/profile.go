package destination

import (
	"context"
	"encoding/json"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Profile has what users enter about a destination besides its row. It has no effect on deliveries.
type Profile struct {
	Description string
	HeaderNames []string        // the customer's own among the headers
	Filter      json.RawMessage // the customer's conditions

	OAuthClientID string // of the credentials that the customer has entered
}

// SaveProfile writes the profile of a destination. tx has inserted or locked the destination's row.
func (s *Store) SaveProfile(ctx context.Context, tx postgres.Executor, id string, p Profile) error {
	return postgres.Exec(ctx, tx, "save the profile of an endpoint",
		s.sql(`INSERT INTO {schema}.endpoint_profiles (destination_id, description, header_names, filter, oauth_client_id)
		VALUES ($1, $2, $3, $4::text::jsonb, $5) ON CONFLICT (destination_id)
		DO UPDATE SET description = excluded.description, header_names = excluded.header_names, filter = excluded.filter,
			oauth_client_id = excluded.oauth_client_id`),
		id, p.Description, append([]string{}, p.HeaderNames...), string(p.Filter), p.OAuthClientID)
}

// saveDescription is SaveProfile for the description alone.
func (s *Store) saveDescription(ctx context.Context, tx postgres.Executor, r Row) error {
	return postgres.Exec(ctx, tx, "save the description of destination "+r.Name,
		s.sql(`INSERT INTO {schema}.endpoint_profiles (destination_id, description, header_names)
		SELECT id, $2, '{}' FROM {schema}.destinations WHERE name = $1
		ON CONFLICT (destination_id) DO UPDATE SET description = excluded.description`), r.Name, r.Description)
}
