package replay

import (
	"context"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// A receiver's bug damages the events that arrive while it exists, whenever they were committed. For example, a
// receiver is down from 13:56, and returns with a bug at 14:00. It then gets the parked events of those four minutes.
// DeliveredSince 14:00 selects them, but Since 14:00 doesn't.

// LeftOut counts the deliveries that were made after the start of a replay, of events that were committed before it.
type LeftOut struct {
	Count          int64     `json:"count"`
	DeliveredSince time.Time `json:"delivered_since"` // A replay with this start includes them.
}

// firstDelivered returns the lowest LSN of the deliveries that a filter selects on the server's own system.
func (s *Store) firstDelivered(ctx context.Context, f Filter, kept Kept) (string, error) {
	groups, err := s.groups(ctx, 0, Filter{})
	if err != nil {
		return "", err
	}
	q := s.deliveryQuery(groups, "0/0", kept.Server, f)
	// The sum keeps Postgres from reading the log in the order of LSNs, from its beginning up to the first match.
	return postgres.Get[string](ctx, s.o.Database, "look for the first delivery to replay",
		`SELECT coalesce(min(d.commit_lsn + 0), @until::text::pg_lsn)::text FROM `+q.log+` WHERE `+q.where, q.args)
}

// countLeftOut sets the LeftOut of a plan that starts at a commit time or a checkpoint.
func (s *Store) countLeftOut(ctx context.Context, r Request, p *Plan, kept Kept) (err error) {
	older := Plan{UntilLSN: kept.Server, Filter: p.Filter}
	older.Since, older.shardLSNs = nil, nil
	switch {
	case p.DeliveredSince != nil, p.DeliveredUntil != nil:
		return nil
	case r.Since != nil:
		older.Until, older.DeliveredSince = r.Since, r.Since
	case r.Checkpoint != "":
		c, err := s.o.Checkpoints.Get(ctx, r.Checkpoint)
		if err != nil {
			return err
		}
		older.UntilLSN, older.DeliveredSince = p.FromLSN, &c.SavedAt
	default:
		return nil
	}
	older.DeliveredUntil, older.AsOf, older.FromLSN = r.Until, r.AsOf, "0/0"
	if err := s.countDeliveries(ctx, &older, ""); err != nil || older.Total == 0 {
		return err
	}
	p.LeftOut = &LeftOut{Count: older.Total, DeliveredSince: *older.DeliveredSince}
	return nil
}
