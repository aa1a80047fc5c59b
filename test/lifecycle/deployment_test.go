package lifecycle

import (
	"slices"
	"syscall"
)

// deployment is the processes that run with one config.
type deployment []*process

func (d deployment) isStreaming() bool { return slices.ContainsFunc(d, (*process).isStreaming) }

// readiness returns that of a process that isn't ready, if there is one. A standby is ready whatever the leader does.
func (d deployment) readiness() (r readiness) {
	for _, p := range d {
		r = p.readiness()
		if !r.Ready {
			break
		}
	}
	return r
}

// leader returns the index of a process that streams; 0 if none does.
func (d deployment) leader() int { return max(0, slices.IndexFunc(d, (*process).isStreaming)) }

// deploy starts processes with the running config, and waits until they are ready.
func (e *episode) deploy() {
	e.relay = nil
	for range e.state.processes {
		e.relay = append(e.relay, e.startProcess(e.state.running, nil))
	}
	e.awaitReady()
}

func (e *episode) awaitReady() {
	e.awaitFlow("the processes to be ready", func() bool { return e.relay.readiness().Ready })
}

// startRelay starts the only deployment.
func (e *episode) startRelay() {
	e.deploy()
	e.awaitFlow("the relay to stream", e.relay.isStreaming)
	if e.state.shards == 1 { // otherwise a catch-up shows that all have connected
		e.crashed, e.slotMove = false, notMoved
	}
}

func (e *episode) stopRelay() {
	d := e.relay
	e.relay = nil
	e.terminateAll(d)
}

// terminateAll stops the leader last, so that it is the last to save the slot's position.
func (e *episode) terminateAll(d deployment) {
	leader := d[d.leader()]
	for _, p := range d {
		if p != leader {
			e.terminate(p)
		}
	}
	e.terminate(leader)
	e.history.noteSaved()
}

// reload replaces the config file of each process, and reports whether all have accepted it.
func (e *episode) reload(c config, spoil mistake) (accepted bool) {
	accepted = true
	for _, p := range e.relay {
		e.writeConfig(p.name, e.state.role, c, spoil)
		earlier := len(p.reloadResults())
		p.Signal(syscall.SIGHUP) // if it has exited, the wait reports that
		e.await(ruleCommands, "the result of the reload", func() bool { return len(p.reloadResults()) > earlier })
		accepted = accepted && p.reloadResults()[earlier]
	}
	return accepted
}
