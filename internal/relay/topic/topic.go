// Package topic names the changes that wake the periodic jobs of a relay, and finds them in the database.
package topic

import (
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
)

// Triggers notify of Parked, Replays, Shards and Erasures. The relay itself publishes Settled, Health and Unblock.
// Probe finds all others, and the changes whose notification was lost.
const (
	Settled      = "settled"      // This process has recorded outcomes.
	Parked       = "parked"       // parked events, dead letters or pauses
	Replays      = "replays"      // A replay was created, or has changed its state.
	Shards       = "shards"       // a reshard
	Erasures     = "erasures"     // Events were erased.
	Cancelled    = "cancelled"    // An application has cancelled delayed events.
	Outbox       = "outbox"       // Rows of an outbox were written.
	Catalog      = "catalog"      // the definition of an outbox, of a publication or of the role
	Continuity   = "continuity"   // the saved state of a slot
	Slots        = "slots"        // the state of a slot, or the WAL that it holds
	Unconfirmed  = "unconfirmed"  // A slot is behind the server.
	Unmarked     = "unmarked"     // Rows wait to be marked as processed.
	Held         = "held"         // Checkpoints hold WAL.
	Destinations = "destinations" // Dynamic destinations need a cleanup.
	Endpoints    = "endpoints"    // The table destinations was written, even without its triggers.
	Installation = "installation" // the row of schema_version
	Unblock      = "unblock"      // A destination may have lost on_dead: block.
	Health       = "health"       // This process has saved the health of destinations.
)

// Activity returns the topics after which the admin page may show something new.
func Activity() []string {
	return []string{Settled, Parked, Replays, Shards, Outbox}
}

// probe has the columns of a postgres.Listener's probe. The value now() publishes its topic at every probe.
//
// It reads no outbox, and locks none. The server's statistics show that an outbox was written, with a delay of up to
// ten seconds. The xmin of a catalog row changes with each DDL statement.
const probe = `
	CASE WHEN ` + deadletter.AnyParkedSQL + ` THEN now() END AS parked,
	(SELECT max(id) FROM {schema}.dead_letters) AS parked,
	(SELECT sum({xmin}) FROM {schema}.paused_destinations) AS parked,
	CASE WHEN EXISTS (SELECT FROM {schema}.replays WHERE state IN ('QUEUED', 'RUNNING')) THEN now() END AS replays,
	(SELECT sum({xmin}) FROM {schema}.shards) AS shards,
	(SELECT (id, ended_xid) FROM {schema}.erasures ORDER BY id DESC LIMIT 1) AS erasures,
	CASE WHEN EXISTS (SELECT FROM {schema}.withdrawn_events WHERE pending) THEN now() END AS cancelled,
	CASE WHEN EXISTS (SELECT FROM {schema}.unmarked) THEN now() END AS unmarked,
	CASE WHEN EXISTS (SELECT FROM {schema}.checkpoints WHERE held_slot IS NOT NULL) THEN now() END AS held,

	(SELECT sum(pg_stat_get_tuples_inserted(oid) + pg_stat_get_tuples_updated(oid) + pg_stat_get_tuples_deleted(oid))
		FROM unnest({outboxes}) AS oid) AS outbox,
	CASE WHEN NOT current_setting('track_counts')::boolean THEN now() END AS outbox,

	(SELECT sum({xmin}) FROM pg_class WHERE oid = ANY ({outboxes} || {named})) AS catalog,
	(SELECT sum({xmin}) FROM pg_attribute
		WHERE attrelid = ANY (ARRAY(SELECT table_oid FROM {schema}.outboxes) || {named}) AND attnum > 0) AS catalog,
	(SELECT sum({xmin}) FROM pg_policy WHERE polrelid IN (SELECT table_oid FROM {schema}.outboxes)) AS catalog,
	(SELECT sum({xmin}) FROM pg_namespace WHERE nspname NOT LIKE 'pg\_%') AS catalog,
	(SELECT sum({xmin}) FROM pg_publication) AS catalog,
	(SELECT sum({xmin}) FROM pg_publication_rel) AS catalog,
	(SELECT (rolsuper, rolbypassrls) FROM pg_roles WHERE rolname = current_user) AS catalog,

	(SELECT array_agg((slot_name, streamer, making, unpublished_at, loss, older_release)
		ORDER BY slot_name) FROM {schema}.slot_state) AS continuity,
	(SELECT count(*) FROM {schema}.outboxes) AS continuity,
	CASE WHEN EXISTS (SELECT FROM {schema}.passed WHERE state = 'REQUESTED') THEN now() END AS continuity,
	EXISTS (SELECT FROM {schema}.passed WHERE state = 'REPORTED') AS outbox,
	(SELECT array_agg((slot_name, active, wal_status, div(pg_current_wal_flush_lsn() - confirmed_flush_lsn, 1048576),
		div(pg_current_wal_flush_lsn() - restart_lsn, 16777216)) ORDER BY slot_name) FROM {slots}) AS slots,
	CASE WHEN EXISTS (SELECT FROM {slots} WHERE confirmed_flush_lsn < pg_current_wal_flush_lsn())
		THEN now() END AS unconfirmed`

const probeOfDestinations = `,
	(SELECT (relfilenode, pg_stat_get_tuples_inserted(oid), pg_stat_get_tuples_updated(oid),
		pg_stat_get_tuples_deleted(oid)) FROM pg_class WHERE oid = to_regclass({destinations})) AS endpoints,
	(SELECT max(change_id) FROM {schema}.destination_versions) AS destinations,
	CASE WHEN EXISTS (SELECT FROM {schema}.destination_changes)
		OR EXISTS (SELECT FROM {schema}.destination_rotations WHERE until <= now())
		OR EXISTS (SELECT FROM {schema}.destination_failures WHERE NOT warned) THEN now() END AS destinations`

// outboxOIDs has the outbox tables and their partitions. pg_partition_tree would lock them.
const outboxOIDs = `ARRAY(WITH RECURSIVE t (oid) AS (SELECT table_oid FROM {schema}.outboxes
	UNION SELECT inhrelid FROM pg_inherits JOIN t ON inhparent = t.oid) TABLE t)`

// Probe returns the columns of a postgres.Listener's probe that find the work of relays. named has the names and globs
// of the tables that can become outboxes while a relay runs. dynamic says whether there are dynamic destinations.
func Probe(schema string, named []catalog.Name, dynamic bool) string {
	columns, oids := probe, `'{}'::oid[]`
	if dynamic {
		columns += probeOfDestinations
	}
	for _, name := range named {
		oids += " || " + name.OIDs()
	}
	return postgres.NewExpander(schema,
		"{xmin}", "xmin::text::bigint", "{slots}", "pg_replication_slots JOIN {schema}.slot_state USING (slot_name)",
		"{outboxes}", outboxOIDs, "{destinations}", catalog.Literal(postgres.Expand(schema, "{schema}.destinations")),
	)(columns, "{named}", oids)
}

// InstallationProbe returns the column of the topic Installation, which every process needs.
func InstallationProbe(schema string) string {
	return postgres.Expand(schema, `(SELECT max(v::text) FROM {schema}.schema_version v) AS installation`)
}
