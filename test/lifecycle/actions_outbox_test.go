package lifecycle

import "strings"

// outboxActions edit the outboxes in the config file, and their tables.
func outboxActions() []action {
	all := []action{
		{name: "rename-outboxes", when: func(state) bool { return true }, effect: renameOutboxes},
		{
			name:   "add-tenant",
			when:   func(s state) bool { return s.stages[pattern] != absent && !s.secondTenant },
			effect: func(s *state) { s.secondTenant = true },
			do:     func(e *episode) { e.endanger(late) },
		},
		{name: "truncate", when: isInstalled, do: truncate},
	}
	for k := serial; k < kinds; k++ {
		setName := func(name string) func(*state) {
			return func(s *state) {
				s.file.names[k] = name
				s.edited()
			}
		}
		all = append(
			all,
			action{name: "add:" + k.String(), effect: setName(k.String()), when: func(s state) bool {
				return s.stages[k] == absent
			}},
			action{name: "remove:" + k.String(), effect: setName(""), when: func(s state) bool {
				return s.installed && s.stages[k] != absent && k != s.file.first
			}},
		)
	}
	return themed(outboxes, all...)
}

// renameOutboxes gives every outbox another name. The one under the key outbox moves to outboxes.
func renameOutboxes(s *state) {
	for k := range kinds {
		switch name := s.file.names[k]; {
		case name == "":
		case name == unnamed || strings.HasSuffix(name, "_v2"):
			s.file.names[k] = k.String()
		default:
			s.file.names[k] += "_v2"
		}
	}
}

func (s state) tenants(k kind) []string {
	switch {
	case k == messages || s.stages[k] == absent:
		return nil
	case k == pattern && s.secondTenant:
		return []string{acme, globex}
	}
	return []string{acme}
}

func (s state) tables(k kind) (names []string) {
	for _, tenant := range s.tenants(k) {
		names = append(names, k.table(tenant))
	}
	return names
}

// createTables creates the application's tables that the config file needs.
func (e *episode) createTables() {
	for k := range kinds {
		for _, tenant := range e.state.tenants(k) {
			if sql := e.state.createSQL(k, tenant); sql != "" && !e.cluster.tables[k.table(tenant)] {
				e.exec(sql)
				e.cluster.tables[k.table(tenant)] = true
			}
		}
	}
}

// truncate empties the outboxes. The ids of serial and text begin again, so new events reuse those of parked ones.
func truncate(e *episode) {
	e.writer.hold(func() {
		e.history.each(func(ev *event) { ev.truncated = ev.truncated || e.state.tables(ev.kind) != nil })
		for k := range kinds {
			for _, table := range e.state.tables(k) {
				e.exec(`TRUNCATE ` + table + ` RESTART IDENTITY`)
			}
		}
	})
}
