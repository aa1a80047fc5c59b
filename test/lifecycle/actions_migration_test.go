package lifecycle

import "fmt"

// migrationActions change the rows or the storage of all outbox tables. None of them makes an event.
func migrationActions() []action {
	migration := func(name string, migrate func(e *episode, table string)) action {
		return action{name: name, when: isInstalled, effect: needsTime, do: func(e *episode) {
			for k := range kinds {
				for _, table := range e.state.tables(k) {
					migrate(e, table)
				}
			}
		}}
	}
	setZone := func(name string, z zone) action {
		return action{
			name: "zone:" + name, when: func(s state) bool { return s.zone != z },
			effect: func(s *state) { s.zone = z },
		}
	}
	return themed(migrations,
		migration("add-column", addColumn),
		migration("alter-type", alterType),
		migration("backfill", backfill),
		migration("update", func(e *episode, table string) { e.updateRows(table, "tenant = tenant") }),
		migration("vacuum-full", func(e *episode, table string) { e.exec(`VACUUM FULL ` + table) }),
		migration("cluster", clusterTable),
		setZone("ahead", ahead), setZone("behind", behind), setZone("same", sameZone),
	)
}

func needsTime(s *state) { s.needsTime = true }

// newColumn returns a name that no earlier action has used.
func (e *episode) newColumn() string { return fmt.Sprint("extra_", e.history.count()) }

// addColumn rewrites the table, because the default is volatile.
func addColumn(e *episode, table string) {
	e.exec(`ALTER TABLE ` + table + ` ADD COLUMN ` + e.newColumn() + ` uuid DEFAULT gen_random_uuid()`)
}

// alterType rewrites the table by changing the payload from jsonb to json, or back.
func alterType(e *episode, table string) {
	other := value[string](e, `SELECT CASE atttypid WHEN 'json'::regtype THEN 'jsonb' ELSE 'json' END
		FROM pg_attribute WHERE attrelid = $1::text::regclass AND attname = 'payload'`, table)
	e.exec(`ALTER TABLE ` + table + ` ALTER payload TYPE ` + other)
}

func backfill(e *episode, table string) {
	name := e.newColumn()
	e.exec(`ALTER TABLE ` + table + ` ADD COLUMN ` + name + ` text`)
	e.updateRows(table, name+" = 'filled'")
}

// updateRows leaves out the rows that the relay is marking, because waiting for them could end in a deadlock.
func (e *episode) updateRows(table, assignment string) {
	e.exec(`UPDATE ` + table + ` SET ` + assignment + `
		WHERE id IN (SELECT id FROM ` + table + ` FOR UPDATE SKIP LOCKED)`)
}

// clusterTable takes partitions one by one, as PostgreSQL 14 requires.
func clusterTable(e *episode, table string) {
	for _, statement := range column[string](e, `SELECT format('CLUSTER %s USING %I', indrelid::regclass, relname)
		FROM pg_index JOIN pg_class ON oid = indexrelid WHERE indisprimary AND relkind = 'i'
		AND (indrelid = $1::text::regclass OR indrelid IN (SELECT relid FROM pg_partition_tree($1::text::regclass)))`,
		table) {
		e.exec(statement)
	}
}
