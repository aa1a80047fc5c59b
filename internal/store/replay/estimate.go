package replay

import (
	"cmp"
	"context"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/records"
)

// sampledBlocks have about 30,000 deliveries. An estimate of the whole log is then off by about 5 %.
const sampledBlocks = 500

// Estimate returns roughly how many deliveries Plan would count, from a sample of the delivery log. Estimate reads no
// outbox row, and so ignores the filters on event types and aggregates. The result is 0 if no estimate is needed or
// possible: for a small log, without a log, and for missing events.
func (s *Store) Estimate(ctx context.Context, r Request) (int64, error) {
	kept, err := s.prepare(ctx, &r)
	if err != nil || r.Missing || !s.o.DeliveryLog {
		return 0, err
	}
	// The sample needs no start. Finding that of a replay by delivery time would read all its deliveries.
	p := Plan{FromLSN: "0/0", UntilLSN: cmp.Or(r.UntilLSN, kept.Server), Filter: r.Filter}
	if r.Since != nil || r.startTime() == nil {
		if p, _, err = s.planRange(ctx, r, kept); err != nil {
			return 0, err
		}
	}
	blocks, err := postgres.Get[float64](ctx, s.o.Database, "read the size of the delivery log",
		`SELECT `+records.LogSizeSQL+` / current_setting('block_size')::float8`, s.sql(`{schema}.deliveries`))
	if err != nil || blocks <= 2*sampledBlocks {
		return 0, err
	}
	groups, err := s.groups(ctx, 0, p.Filter)
	if err != nil {
		return 0, err
	}
	q := s.deliveryQuery(groups, p.FromLSN, p.UntilLSN, p.Filter)
	q.args["share"] = sampledBlocks / blocks
	// A sample can't find duplicates. Most duplicates are from replays, so the statement skips the deliveries of replays.
	return postgres.Get[int64](ctx, s.o.Database, "estimate the deliveries to replay",
		`SELECT (count(*) / @share::float8)::bigint FROM `+s.log("TABLESAMPLE SYSTEM (100 * @share::float8) REPEATABLE (0)")+`
		WHERE d.replay_id IS NULL AND `+q.where, q.args)
}
