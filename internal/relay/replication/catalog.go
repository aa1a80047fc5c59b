package replication

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/cdc-relay/cdc-relay/decoder"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// A domain over another domain has no modifier of its own.
const timeDomains = `WITH RECURSIVE d AS (SELECT oid, typtypmod FROM pg_type
		WHERE typbasetype IN ('timestamp'::regtype, 'timestamptz'::regtype)
		UNION ALL SELECT t.oid, d.typtypmod FROM pg_type t JOIN d ON t.typbasetype = d.oid)
	SELECT coalesce(json_object_agg(oid, typtypmod), '{}') FROM d`

const partitionKeys = `SELECT coalesce(json_object_agg(root, columns), '{}') FROM (
	SELECT pg_partition_root(partrelid)::oid AS root, array_agg(DISTINCT attname) AS columns
	FROM pg_partitioned_table JOIN pg_attribute ON attrelid = partrelid AND attnum = ANY (partattrs) GROUP BY 1) k
	WHERE root IS NOT NULL`

// completeSources adds what the decoder needs to know of the server and its catalog.
func (c *connection) completeSources(ctx context.Context, sources *decoder.Sources) error {
	sources.Encoding = c.conn.ParameterStatus("server_encoding")
	version := c.conn.ParameterStatus("server_version")
	sources.KeepsOldSchemas = strings.HasPrefix(version, "14") || strings.HasPrefix(version, "15")
	if slices.ContainsFunc(sources.Tables, func(t decoder.Table) bool { return t.Columns.DeliverAt != "" }) {
		if err := c.readJSON(ctx, timeDomains, &sources.TimeDomains); err != nil {
			return postgres.Failed("read the domains over timestamps", err)
		}
	}
	if slices.ContainsFunc(sources.Tables, func(t decoder.Table) bool { return t.Columns.ProcessedAt != "" }) {
		return postgres.Failed("read the partition keys", c.readJSON(ctx, partitionKeys, &sources.PartitionKeys))
	}
	return nil
}

func (c *connection) readJSON(ctx context.Context, query string, into any) error {
	results, err := c.conn.Exec(ctx, query).ReadAll()
	if err != nil {
		return err
	}
	if len(results) != 1 || len(results[0].Rows) != 1 {
		return errors.New("the server returned no row")
	}
	return json.Unmarshal(results[0].Rows[0][0], into)
}
