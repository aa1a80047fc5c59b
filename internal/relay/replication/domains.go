package replication

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/cdc-relay/cdc-relay/decoder"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// A domain over another domain has no modifier of its own.
const timeDomains = `WITH RECURSIVE d AS (SELECT oid, typtypmod FROM pg_type
		WHERE typbasetype IN ('timestamp'::regtype, 'timestamptz'::regtype)
		UNION ALL SELECT t.oid, d.typtypmod FROM pg_type t JOIN d ON t.typbasetype = d.oid)
	SELECT coalesce(json_object_agg(oid, typtypmod), '{}') FROM d`

// readTimeDomains returns decoder.Sources.TimeDomains, or nil if no table has delayed events.
func (c *connection) readTimeDomains(ctx context.Context, sources decoder.Sources) (map[uint32]int32, error) {
	if !slices.ContainsFunc(sources.Tables, func(t decoder.Table) bool { return t.Columns.DeliverAt != "" }) {
		return nil, nil
	}
	var domains map[uint32]int32
	results, err := c.conn.Exec(ctx, timeDomains).ReadAll()
	switch {
	case err != nil:
	case len(results) != 1 || len(results[0].Rows) != 1:
		err = errors.New("the server returned no row")
	default:
		err = json.Unmarshal(results[0].Rows[0][0], &domains)
	}
	return domains, postgres.Failed("read the domains over timestamps", err)
}
