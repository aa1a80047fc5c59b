package erasure

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Statistics groups the tables of an erasure by how their samples can be removed from pg_stats. ANALYZE stores whole
// values there, such as payloads, and the values stay until the next ANALYZE that finds rows in the table. The names
// are quoted.
type Statistics struct {
	Owned   []string // tables that the role may analyze
	Foreign []string // tables that only another role may analyze
	Empty   []string // tables with statistics but no rows, for which ANALYZE changes nothing
}

// sampledTables returns the tables that have, or once had, content of the plan's events.
func (s *Store) sampledTables(p *Plan) (names []pgx.Identifier) {
	for _, t := range p.tables {
		if len(p.ids[t.Outbox]) > 0 || !t.IsMember() { // A pattern can have thousands of tables.
			names = append(names, pgx.Identifier{t.Name.Schema, t.Name.Table})
		}
	}
	if len(p.inboxIDs) > 0 {
		names = append(names, s.o.Inbox)
	}
	if !s.hasOutboxes(p) {
		return names
	}
	for _, own := range []string{"dead_letters", "messages", "destination_health", "unmarked"} {
		names = append(names, pgx.Identifier{s.o.Schema, own})
	}
	if p.IsWholeTenant() {
		names = append(names, pgx.Identifier{s.o.Schema, "audit"})
	}
	return names
}

// mayAnalyze is true if the role may analyze table $1 and all its partitions. Without that right, ANALYZE only warns.
const mayAnalyze = `(SELECT bool_and(pg_has_role(c.relowner, 'USAGE') OR pg_has_role(d.datdba, 'USAGE')
		OR CASE WHEN current_setting('server_version_num')::int >= 170000 THEN has_table_privilege(c.oid, 'MAINTAIN')
			ELSE false END)
	FROM pg_class c, pg_database d WHERE d.datname = current_database()
		AND c.oid IN (SELECT $1::text::regclass UNION SELECT relid FROM pg_partition_tree($1::text::regclass)))`

// FindStatistics returns the tables whose statistics may have content of a plan's events. It changes nothing.
func (s *Store) FindStatistics(ctx context.Context, p *Plan) (found Statistics, err error) {
	for _, table := range s.sampledTables(p) {
		name := table.Sanitize()
		var permitted, filled, sampled bool
		err := s.o.Database.QueryRow(ctx, `SELECT `+mayAnalyze+`, EXISTS (SELECT FROM `+name+`),
			EXISTS (SELECT FROM pg_stats WHERE schemaname = $2 AND tablename = $3)`, name, table[0], table[1]).
			Scan(&permitted, &filled, &sampled)
		switch {
		case err != nil:
			return found, postgres.Failed("read the statistics of "+name, err)
		case filled && permitted:
			found.Owned = append(found.Owned, name)
		case filled:
			found.Foreign = append(found.Foreign, name)
		case sampled:
			found.Empty = append(found.Empty, name)
		}
	}
	return found, nil
}

// Analyze replaces the statistics of tables after an erasure, and returns the tables for which that has failed. The
// usual cause is a lock: a vacuum or an index build can hold it for hours.
func (s *Store) Analyze(ctx context.Context, tables []string) (failed []string) {
	for _, name := range tables {
		err := pgx.BeginFunc(ctx, s.o.Database, func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, `SET LOCAL lock_timeout = '5s'; ANALYZE `+name)
			return err
		})
		if err != nil {
			failed = append(failed, name)
		}
	}
	return failed
}
