package replay

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// PermanentError ends a replay as FAILED: trying again wouldn't help.
type PermanentError struct{ Err error }

func (e *PermanentError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *PermanentError) Unwrap() error { return e.Err }

// recipient is the expression of the recipient of a row of the delivery log. Earlier releases recorded only the name
// of the destination: it stands for the dynamic destination that had the name then, if that still exists.
func (s *Store) recipient(alias string) string {
	return strings.ReplaceAll(`CASE WHEN #.destination_id <> '' THEN #.destination_id
		WHEN #.destination_id IS NULL AND #.destination IN (SELECT name FROM `+s.destinations+`)
		THEN coalesce(nullif(`+s.name("destination_at")+`(#.destination, #.commit_lsn, #.delivered_at), ''), #.destination)
		ELSE #.destination END`, "#", alias)
}

// resolve looks up the recipients that a filter names.
func (s *Store) resolve(ctx context.Context, f *Filter) error {
	if len(f.Destinations) == 0 {
		return nil
	}
	err := s.o.Database.QueryRow(ctx, `SELECT ARRAY(SELECT `+s.name("recipient_of")+`(d.name)
		FROM unnest($1::text[]) WITH ORDINALITY AS d (name, place) ORDER BY d.place)`, f.Destinations).Scan(&f.recipients)
	return postgres.Failed("look up destinations", err)
}

// currentName returns the name that a recipient has now. A recipient without a row is a static destination if it is a
// name, and a removed destination if it is an id.
func (s *Store) currentName(ctx context.Context, recipient string) (name string, err error) {
	var removed bool
	err = s.o.Database.QueryRow(ctx, `SELECT coalesce(d.name, r.id), d.id IS NULL AND r.id ~ '^[0-9a-f]{32}$'
		FROM (SELECT $1::text AS id) r LEFT JOIN `+s.destinations+` d USING (id)`, recipient).Scan(&name, &removed)
	if err != nil {
		return "", fmt.Errorf("look up destination %s: %w", recipient, err)
	}
	if removed {
		return "", &PermanentError{errors.New("the destination was removed, or belongs to another tenant now")}
	}
	return name, nil
}
