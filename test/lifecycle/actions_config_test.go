package lifecycle

import (
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/test/production"
)

func isInstalled(s state) bool { return s.installed }
func isUp(s state) bool        { return s.up }

// setupActions vary the first installation.
func setupActions() []action {
	all := []action{
		{
			name: "with:one-process", when: func(s state) bool { return !s.installed && s.processes > 1 },
			effect: func(s *state) { s.processes = 1 }, deviates: true,
		},
		{
			name: "with:owner", when: func(s state) bool { return !s.installed && s.role != production.Owner },
			effect: func(s *state) { s.role = production.Owner }, deviates: true,
		},
		{
			name: "with:block", when: func(s state) bool { return !s.installed && !s.file.blocks },
			effect: func(s *state) { s.file.blocks = true },
		},
		{
			name: "with:shards", when: func(s state) bool { return !s.installed && s.shards == 1 && !s.allTables },
			effect: func(s *state) { s.shards = 2 },
		},
		{
			name: "with:all-tables", when: func(s state) bool { return !s.installed && s.shards == 1 && !s.allTables },
			effect: func(s *state) { s.allTables = true },
			do:     func(e *episode) { e.exec(publishAllTables) },
		},
		{
			name: "with:local-times", when: func(s state) bool { return !s.installed && !s.hasTables && !s.localTimes },
			effect: func(s *state) { s.localTimes = true },
		},
		{
			name: "with:short-retention", when: func(s state) bool { return !s.installed && !s.file.forgets },
			effect: func(s *state) { s.file.forgets = true },
		},
	}
	for _, k := range ownTables {
		all = append(all, action{
			name:   "with:" + k.String(),
			when:   func(s state) bool { return !s.installed && s.file.first == standard && s.stages[k] == absent },
			effect: func(s *state) { s.setFirst(k) },
		})
	}
	return themed(setup, all...)
}

func themed(t theme, actions ...action) []action {
	for i := range actions {
		actions[i].theme = t
	}
	return actions
}

// processActions start and stop relays, and deploy the config file.
func processActions() []action {
	deploy, down := (*state).deploy, func(s *state) { s.up = false }
	return themed(
		processes,
		action{name: "install", when: func(s state) bool { return !s.installed }, effect: deploy, do: start},
		action{name: "start", when: func(s state) bool { return s.installed && !s.up }, effect: deploy, do: start},
		action{name: "stop", when: isUp, effect: down, do: (*episode).stopRelay},
		action{name: "kill", when: isUp, effect: down, do: kill},
		action{name: "restart", when: isUp, effect: deploy, do: restart},
		action{name: "roll", when: isUp, effect: deploy, do: roll},
		action{name: "rollback", when: canGoBack, effect: rollBack, do: roll},
		action{name: "reload", when: isUp, effect: applyReload, do: reload},
		action{name: "catch-up", when: isUp, onlyWaits: true, do: (*episode).catchUp},
		action{name: "settle", when: isUp, onlyWaits: true, do: (*episode).settle},
		action{name: "linger", when: isUp, effect: func(s *state) { s.needsTime = false }, onlyWaits: true, do: linger},
		action{
			name: "init", when: isInstalled, effect: func(s *state) { s.advance(published) },
			do: func(e *episode) { e.runInit(noChoice) },
		},
		action{name: "init:older", when: canGoBack, do: func(e *episode) { e.command(e.state.previous, "init") }},
	)
}

// initIfNeeded runs init before a config with new outboxes or dynamic destinations is deployed, as the manual says.
func (e *episode) initIfNeeded() {
	deploying := e.before
	deploying.file = e.state.file
	deploying.edited()
	if deploying.needsInit() {
		e.runInit(noChoice)
	}
}

func start(e *episode) {
	e.initIfNeeded()
	e.startRelay()
}

func restart(e *episode) {
	e.stopRelay()
	start(e)
}

func kill(e *episode) {
	for _, p := range e.relay {
		e.crash(p)
	}
	e.relay = nil
}

// linger gives the relay's periodic jobs a minute, scaled by the tempo. No condition shows that they send nothing
// wrong, so this wait has a fixed length.
func linger(e *episode) {
	e.poll(tempo.Scale(time.Minute), func() bool { return false })
	e.history.noteSaved()
	if e.state.mayReport {
		e.reportedEvents()
	}
}

// roll is a rolling update: for a while, processes with the old and the new config run side by side.
func roll(e *episode) {
	e.initIfNeeded()
	old := e.relay
	e.deploy()
	e.awaitWrites()
	e.terminateAll(old)
	e.awaitFlow("a new process to take over", e.relay.isStreaming)
}

func canGoBack(s state) bool { return s.up && s.previous != config{} }

func rollBack(s *state) {
	s.file = s.previous
	s.edited()
	s.deploy()
}

// isReloadable reports whether the file differs from the running config only in keys that a reload applies.
func (s state) isReloadable() bool {
	s.running.search = s.file.search
	return s.running == s.file
}

// applyReload allows the relay to accept or reject a file that also has changes which need a restart.
func applyReload(s *state) {
	s.mayHaveSearch = s.mayHaveSearch || s.file.search
	s.running.search = s.file.search && (s.running.search || s.isReloadable())
}

func reload(e *episode) {
	if !e.reload(e.state.file, nil) && e.state.isReloadable() {
		e.fail(ruleCommands, "the relay rejected the reload of a right config")
	}
}

// mistakeActions use the running config with a mistake. They have no effect, so the rules must hold as before.
func mistakeActions() (all []action) {
	for _, m := range []struct {
		name  string
		spoil mistake
	}{
		{"wrong-column", func(_, first object) { first["columns"].(object)["aggregate_id"] = "agregate_id" }},
		{"wrong-table", func(_, first object) { first["table"] = "public.outbox_evnets" }},
		{"no-destinations", func(file, _ object) {
			delete(file, "destinations")
			delete(file, "destinations_table")
			delete(file, "inbox") // with it, the config would be right
		}},
	} {
		all = append(
			all,
			action{name: "init:" + m.name, when: isInstalled, do: func(e *episode) {
				e.tryCommand(e.state.running, m.spoil, "init")
			}},
			action{name: "run:" + m.name, when: isInstalled, do: func(e *episode) { runMistyped(e, m.spoil) }},
			action{name: "reload:" + m.name, when: isUp, do: func(e *episode) { e.reload(e.state.running, m.spoil) }},
		)
	}
	return themed(mistakes, all...)
}

func runMistyped(e *episode, spoil mistake) {
	p := e.startProcess(e.state.running, spoil)
	e.await(ruleCommands, "run to reject a config", func() bool { return p.HasExited() || p.readiness().Ready })
	if !p.HasExited() || p.Cmd.ProcessState.Success() {
		e.fail(ruleCommands, "run accepted a config with a mistake")
	}
}
