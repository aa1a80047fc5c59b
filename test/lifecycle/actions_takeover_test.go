package lifecycle

import (
	"slices"
	"syscall"
	"time"

	"github.com/cdc-relay/cdc-relay/test/production"
)

// A bulk keeps the destinations billing and customer busy for about ten seconds.
const (
	bulkEvents   = 100
	slowResponse = 200 * time.Millisecond
)

// drainActions give the slow destinations a backlog: in memory, or parked.
func drainActions() []action {
	all := []action{{name: "bulk", when: isUp, do: func(e *episode) { e.commitBulk() }}}
	for _, t := range []target{billing, dynamic} {
		all = append(all, action{
			name:   "drain:" + t.String(),
			when:   func(s state) bool { return s.up && s.serves(t) && !s.paused[t] },
			effect: func(s *state) { s.drained[t] = true },
			do: func(e *episode) {
				e.command(e.state.running, "destination", "pause", t.String())
				last := e.commitBulk()
				e.prefer(func() bool {
					return slices.ContainsFunc(e.letters(), func(l letter) bool { return l.Number == last.number })
				})
				e.command(e.state.running, "destination", "resume", t.String())
			},
		})
	}
	return themed(drains, all...)
}

// commitBulk uses the aggregates of the application, so that its later events wait behind the bulk.
func (e *episode) commitBulk() (last *event) {
	e.writer.hold(func() {
		for i := range bulkEvents {
			last = &event{kind: e.state.file.first, tenant: acme, aggregate: i % 2, isSlow: true}
			e.writer.write(last)
		}
	})
	return last
}

// takeoverActions disturb one process or connection, so that the other process may take the slot.
func takeoverActions() []action {
	hasStandby := func(s state) bool { return s.up && s.processes > 1 }
	canReplace := func(s state) bool { return hasStandby(s) && s.isDeployed() }
	cut := func(name string, cost production.Cost, one func(*production.Proxy, int) bool) action {
		return action{name: name, when: isUp, do: func(e *episode) {
			defer e.beginInterruption(cost)()
			e.hadNoEffect = !one(e.cluster.proxy, e.history.count())
		}}
	}
	return themed(takeovers,
		cut("cut:stream", production.StreamCut, (*production.Proxy).CutStream),
		cut("cut:connection", production.ConnectionCut, (*production.Proxy).CutOrdinary),
		action{name: "freeze:leader", when: hasStandby, do: freezeLeader},
		action{name: "kill:leader", when: canReplace, do: func(e *episode) { e.replaceLeader(e.crash) }},
		action{name: "restart:leader", when: canReplace, do: func(e *episode) { e.replaceLeader(e.terminate) }},
	)
}

// replaceLeader ends the leader, and starts another process, as a supervisor does.
func (e *episode) replaceLeader(end func(*process)) {
	i := e.relay.leader()
	leader := e.relay[i]
	e.relay = slices.Delete(e.relay, i, i+1)
	end(leader)
	e.relay = append(e.relay, e.startProcess(e.state.running, nil))
	e.awaitReady()
}

// freezeLeader suspends the leader until the other process has taken over, and has delivered a new event.
func freezeLeader(e *episode) {
	leader := e.relay[e.relay.leader()]
	defer e.beginInterruption(production.Freeze)()
	leader.Signal(syscall.SIGSTOP)
	defer leader.Signal(syscall.SIGCONT)
	e.noteCrash()
	probe := e.writer.probe(e.state.file.first)
	e.await(ruleFlows, "the other process to deliver "+probe.String(), func() bool {
		return e.history.isAccepted(probe, audit) || probe.risk != safe
	})
}
