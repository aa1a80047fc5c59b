package destination

import (
	"context"
	"fmt"
)

// Validity is the state that the relay gives a destination.
type Validity struct {
	ID         string // of the destination
	Definition []byte // the state is not written if the row has changed since
	State      State
	Reason     string
}

// setValidity writes states into the rows that still have the definition which was checked. A person who disabled a
// destination is not overruled.
const setValidity = `UPDATE {destinations} d SET state = j.state, state_reason = j.reason
	FROM unnest($1::text[], $2::text[], $3::text[], $4::text[]) AS j (id, state, reason, definition)
	WHERE d.id = j.id AND d.state <> 'DISABLED' AND (d.state, d.state_reason) IS DISTINCT FROM (j.state, j.reason)
		AND to_jsonb(d)` + withoutState + ` = j.definition::jsonb` + withoutState

// withoutState removes the columns that have no effect on the validity of a definition.
const withoutState = ` - '{id,state,state_reason,created_at,updated_at}'::text[]`

// SetValidity writes whether destinations are valid.
func (s *Store) SetValidity(ctx context.Context, checked map[string]Validity) error {
	if len(checked) == 0 {
		return nil
	}
	var ids, states, reasons, definitions []string
	for _, j := range checked {
		ids, states = append(ids, j.ID), append(states, string(j.State))
		reasons, definitions = append(reasons, j.Reason), append(definitions, string(j.Definition))
	}
	return s.exec(ctx, "write the states of destinations", setValidity, ids, states, reasons, definitions)
}

// Tidy removes the pauses, failures and rotations of removed destinations, and gives those of renamed ones their
// present names.
func (s *Store) Tidy(ctx context.Context) error {
	for _, table := range []string{"{paused_destinations}", "{destination_failures}", "{destination_rotations}"} {
		for _, statement := range []string{
			`DELETE FROM %s t WHERE t.destination_id <> '' AND NOT
				EXISTS (SELECT FROM {destinations} d WHERE d.id = t.destination_id)`,
			`UPDATE %[1]s t SET name = d.name FROM {destinations} d WHERE d.id = t.destination_id AND t.name <> d.name
				AND NOT EXISTS (SELECT FROM %[1]s o WHERE o.name = d.name)`,
		} {
			if err := s.exec(ctx, "tidy up after removed destinations", fmt.Sprintf(statement, table)); err != nil {
				return err
			}
		}
	}
	return nil
}
