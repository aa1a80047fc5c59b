package destination

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// NewSecret returns a secret of 32 random bytes in the form of Standard Webhooks.
func NewSecret() string {
	secret, _ := signature.Formats{signature.Standard()}.NewSecret() // This format needs no key from the user.
	return secret
}

// Rotate puts a new secret first. The older secrets keep signing until the given time, after which ForgetSecrets
// removes them.
func (r *Row) Rotate(secret string, until time.Time) {
	r.Secrets = append([]string{secret}, r.Secrets...)
	r.OldSecretsUntil = &until
}

// OverlapUntil returns until when old secrets sign beside the first. It is nil if there are none, or if each of the
// row's formats holds only one signature.
func (r Row) OverlapUntil(formats signature.Formats) *time.Time {
	if len(r.Secrets) < 2 || !formats.Overlaps() {
		return nil
	}
	return r.OldSecretsUntil
}

// Signature returns the signature formats that the row's settings name, separated by commas; "" if it inherits them.
func (r Row) Signature() string {
	var settings struct{ Signature any }
	_ = json.Unmarshal(r.Settings, &settings) // Invalid settings name no format.
	entries, isList := settings.Signature.([]any)
	if !isList && settings.Signature != nil {
		entries = []any{settings.Signature}
	}
	var names []string
	for _, entry := range entries {
		names = append(names, fmt.Sprint(entry))
	}
	return choice(strings.Join(names, ", "))
}

// keepRotation stores until when old secrets keep signing. It stores the secrets too: if they are replaced, the
// rotation is over.
func (s *Store) keepRotation(ctx context.Context, tx pgx.Tx, r Row) error {
	if r.OldSecretsUntil == nil {
		_, err := tx.Exec(ctx, s.sql(`DELETE FROM {schema}.destination_rotations
			WHERE destination_id = $1`), r.ID)
		return err
	}
	// Use the id as the name if a renamed destination still has the name in this table.
	_, err := tx.Exec(ctx,
		s.sql(`WITH known AS (UPDATE {schema}.destination_rotations SET secrets = @secrets, until = @until
		WHERE destination_id = @id
			RETURNING name)
		INSERT INTO {schema}.destination_rotations (name, destination_id, secrets, until)
		SELECT CASE WHEN EXISTS (SELECT FROM {schema}.destination_rotations o JOIN {schema}.destinations d
			ON d.id = o.destination_id
			WHERE o.name = @name) THEN @id ELSE @name END, @id, @secrets, @until
		WHERE NOT EXISTS (SELECT FROM known)
		ON CONFLICT (name) DO UPDATE SET destination_id = excluded.destination_id, secrets = excluded.secrets,
		until = excluded.until`),
		pgx.NamedArgs{"name": r.Name, "id": r.ID, "secrets": r.Secrets, "until": r.OldSecretsUntil})
	return err
}

// rotationOf is the condition under which rotation r belongs to destination d. A release without ids stores names
// alone.
const rotationOf = `r.destination_id = d.id AND r.secrets = d.secrets`

// ForgetSecrets removes all but the first secret of the destinations whose rotation is over, and returns their names.
func (s *Store) ForgetSecrets(ctx context.Context, now time.Time) ([]string, error) {
	return postgres.Select(ctx, s.o.Database, "remove old secrets", pgx.RowTo[string], s.sql(`WITH over AS (
			DELETE FROM {schema}.destination_rotations WHERE until <= $1 RETURNING name, destination_id, secrets)
		UPDATE {schema}.destinations d SET secrets = d.secrets[1:1], updated_at = now() FROM over r
			WHERE `+rotationOf+` RETURNING d.name`), now)
}

const sealBatch = 500

// SealAll seals the secrets of all destinations with the first key, and returns how many it has changed. A row that
// changes at the same time is left to the next call.
func (s *Store) SealAll(ctx context.Context) (total int, err error) {
	if len(s.o.Keys.all) == 0 {
		return 0, nil
	}
	if err := s.exec(ctx, "start sealing all secrets", `DELETE FROM {schema}.partial_sealing WHERE true`); err != nil {
		return 0, err
	}
	after := ""
	for {
		rows, err := s.List(ctx, Filter{After: after}, sealBatch)
		if err != nil || len(rows) == 0 {
			return total, err
		}
		after = rows[len(rows)-1].Name
		n, err := s.Seal(ctx, rows)
		total += n
		if err != nil {
			return total, err
		}
	}
}

// Seal seals the secrets of those rows that are unchanged in the table, and returns their number.
func (s *Store) Seal(ctx context.Context, rows []Row) (total int, err error) {
	if len(rows) == 0 {
		return 0, nil
	}
	keys, err := s.sealingKeys(ctx)
	if err != nil {
		return 0, err
	}
	for _, r := range rows {
		sealed, changed, err := keys.Seal(r)
		if err != nil {
			return total, fmt.Errorf("destination %s: %w", r.Name, err)
		}
		if !changed {
			continue
		}
		tag, err := s.o.Database.Exec(ctx, s.sql(sealRow),
			r.Name, r.Secrets, sealed.Secrets, r.settings(), sealed.settings(), r.ID, r.URL, sealed.URL)
		if err != nil {
			return total, fmt.Errorf("seal the secrets of destination %s: %w", r.Name, err)
		}
		total += int(tag.RowsAffected())
	}
	return total, nil
}

const sealRow = `WITH sealed AS (UPDATE {schema}.destinations
			SET secrets = $3, settings = $5::text::jsonb, url = $8 WHERE name = $1 AND url = $7
			AND ARRAY(SELECT coalesce(s, '') FROM unnest(secrets) s) = $2 AND settings = $4::text::jsonb RETURNING name),
		rotated AS (UPDATE {schema}.destination_rotations SET secrets = $3
			WHERE (name = $1 OR destination_id = $6) AND secrets = $2
			RETURNING name)
		SELECT FROM sealed`

// sealingKeys returns the keys for writing rows. Between an upgrade and SealAll, these keys seal only the values that
// release 0.2.0 can decrypt. That release may still be running, and would send any other value as ciphertext.
func (s *Store) sealingKeys(ctx context.Context) (keys Keys, err error) {
	keys = s.o.Keys
	keys.partial, err = s.SealsPartially(ctx)
	return keys, err
}

// SealsPartially reports whether URLs and most headers stay unencrypted although there is a key.
func (s *Store) SealsPartially(ctx context.Context) (partial bool, err error) {
	if len(s.o.Keys.all) == 0 {
		return false, nil
	}
	return postgres.Get[bool](ctx, s.o.Database, "read which secrets are sealed",
		s.sql(`SELECT count(*) > 0 FROM {schema}.partial_sealing`))
}
