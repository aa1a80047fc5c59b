package deadletter

import (
	"context"
	"fmt"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/listing"
)

// StateCount counts the latest letters of one state.
type StateCount struct {
	State     State
	All       int
	Matching  int
	IsPartial bool // There may be older letters.
}

func (c *StateCount) fields() []any { return []any{&c.State, &c.All, &c.Matching, &c.IsPartial} }

// The rows that CountLatest reads for a state. The range and the order let only the index of states serve the first
// statement. That index lacks delivered letters, so these are counted among the latest rows of all states.
const (
	latestOfState = `SELECT * FROM {schema}.dead_letters WHERE state <> 'DELIVERED' AND state BETWEEN {state} AND {state}
		ORDER BY state DESC, id DESC LIMIT {window}`
	latestOfAll = `SELECT * FROM {schema}.dead_letters ORDER BY id DESC LIMIT {window}`
	countLatest = `SELECT {state}, count(*) FILTER (WHERE d.state = {state}),
		count(*) FILTER (WHERE d.state = {state} AND {matches}), count(*) = {window} FROM ({rows}) d`
)

// CountLatest counts the letters of each state, and those of them that match a filter. It ignores the states and the
// page of the filter. It reads at most window rows for each state, however large the table is.
func (s *Store) CountLatest(ctx context.Context, f Filter, window int) ([]StateCount, error) {
	f.States, f.AfterID = nil, 0
	where, args := f.where()
	var counts []string
	for _, state := range States() {
		rows := latestOfState
		if state == Delivered {
			rows = latestOfAll
		}
		fill := strings.NewReplacer(
			"{state}", catalog.Literal(string(state)), "{window}", fmt.Sprint(window), "{matches}", where)
		counts = append(counts, fill.Replace(strings.Replace(countLatest, "{rows}", rows, 1)))
	}
	return listing.Rows(postgres.ByIndex(ctx), s.Database, "count dead letters by state", (*StateCount).fields,
		s.sql(strings.Join(counts, " UNION ALL ")), args...)
}
