package records

import (
	"context"
	"fmt"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Ring assigns the rows of the delivery log to six tables, the segments, by their time. The segments inherit from the
// table deliveries, so readers don't know of them.
//
// Deleting single rows would leave gaps, and each new row in a gap rewrites the bloom filter of its block range: 3 kB
// of WAL. A segment is instead truncated as a whole.
//
// For example, with a retention of 8 days each segment takes the rows of 2 days. Segment 0 is written on days 1 and 2.
// Its last row expires at the end of day 10, and it is written again from day 13 on. All processes compute the same
// segment from the server's clock, so the ring has no state. If a segment could not be truncated in time, it simply has
// rows of two cycles, and the older ones are deleted one by one.
type Ring struct {
	Schema    string
	Retention time.Duration
	Off       bool // All rows go to the table deliveries itself.
}

const segments = 6

// Segments returns the names of the ring's tables.
func Segments() []string {
	names := make([]string, segments)
	for i := range names {
		names[i] = fmt.Sprint("deliveries_", i)
	}
	return names
}

// period is how long one segment is written.
func (r Ring) period() time.Duration { return max(r.Retention/(segments-2), time.Second) }

// SegmentAt returns the name of the segment for the rows of a time.
func (r Ring) SegmentAt(t time.Time) string {
	return Segments()[t.UnixMilli()/r.period().Milliseconds()%segments]
}

// mayWrite is false if a user relies on inserts into the table deliveries itself: for a trigger, a publication or
// partitions.
const mayWrite = `SELECT EXISTS (SELECT FROM pg_inherits
	WHERE inhparent = to_regclass($1) AND inhrelid = to_regclass($2) AND has_table_privilege(inhrelid, 'INSERT')
		AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = inhparent)
		AND NOT EXISTS (SELECT prpubid FROM pg_publication_rel WHERE prrelid = inhparent
			EXCEPT SELECT prpubid FROM pg_publication_rel WHERE prrelid = inhrelid))`

// Target returns the quoted table into which the rows of a segment are inserted.
func (r Ring) Target(ctx context.Context, db postgres.Querier, segment string) (string, error) {
	log, own := postgres.Expand(r.Schema, "{schema}.deliveries"), postgres.Expand(r.Schema, "{schema}."+segment)
	if r.Off {
		return log, nil
	}
	allowed, err := postgres.Get[bool](ctx, db, "choose the table of the delivery log", mayWrite, log, own)
	if allowed {
		return own, err
	}
	return log, err
}

// LogSizeSQL is an expression for the bytes of the delivery log's rows. $1 is the quoted name of the table deliveries.
const LogSizeSQL = `(SELECT sum(pg_relation_size(t))::bigint FROM unnest($1::text::regclass::oid
	|| ARRAY(SELECT inhrelid FROM pg_inherits WHERE inhparent = $1::text::regclass)) AS t)`
