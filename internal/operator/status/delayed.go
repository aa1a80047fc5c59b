package status

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/provision"
)

// countDelayed adds the delayed events of each destination. The index dead_letters_delayed has all columns that the
// query reads.
func countDelayed(ctx context.Context, q catalog.Querier, o provision.Options, s *Status) error {
	type count struct {
		Name   string
		Events int64
		Next   *time.Time
	}
	counts, err := postgres.Select(ctx, q, "count delayed events", pgx.RowToStructByPos[count],
		o.Expand(`SELECT destination, count(*), `+catalog.Finite("min(deliver_at)")+`
		FROM {schema}.dead_letters WHERE state = 'DELAYED' GROUP BY 1 ORDER BY 1`))
	names := make([]string, len(counts))
	for i, c := range counts {
		names[i] = c.Name
	}
	places := s.include(names)
	for _, c := range counts {
		d := &s.Destinations[places[c.Name]]
		d.Delayed, d.NextDelayed = c.Events, c.Next
	}
	return err
}

// CountDelayed returns how many events of a destination are delayed.
func (r *Reader) CountDelayed(ctx context.Context, name string) (int64, error) {
	return postgres.Get[int64](ctx, r.o.Pool, "count delayed events",
		r.o.Provision.Expand(`SELECT count(*) FROM {schema}.dead_letters WHERE state = 'DELAYED' AND destination = $1`), name)
}
