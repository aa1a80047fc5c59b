package faults

import (
	"net/http"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
)

// repeatAfter is the pause before a process is started again that has failed without a fault of its own. It may have
// met the lock or the slot of an earlier one.
const repeatAfter = time.Second

// command runs a command of the program under test, and repeats it until it succeeds.
func (r *run) command(args ...string) {
	r.t.Helper()
	r.commandUnless(func() bool { return false }, args...)
}

// commandUnless is command for one that rejects a repetition. After a failure, the operator first calls isDone, which
// may also clean up.
func (r *run) commandUnless(isDone func() bool, args ...string) {
	r.t.Helper()
	name := "cdc-relay " + strings.Join(args, " ")
	var p *process
	var startedAt time.Time
	r.await(name+" succeeds", func() bool {
		if p != nil {
			if !p.HasExited() {
				return false
			}
			if p.ExitCode() == 0 {
				return true
			}
			if !p.isKilled.Load() && (p.ExitCode() != 1 || r.lastFaultAt().IsZero()) {
				r.t.Fatalf("%s: %s\n%s", name, p.Cmd.ProcessState, p.output)
			}
			if r.lastFaultAt().Before(startedAt) && time.Since(startedAt) < repeatAfter {
				return false
			}
			if isDone() {
				return true
			}
		}
		startedAt = time.Now()
		p = r.mustSpawn(program, args...)
		return false
	})
}

func (r *run) mustSpawn(path string, args ...string) *process {
	r.t.Helper()
	p, err := r.spawn(path, args...)
	if err != nil {
		r.t.Fatal(err)
	}
	return p
}

// awaitSuccess waits until a process that has no faults exits, and requires the code 0.
func (r *run) awaitSuccess(p *process) {
	r.t.Helper()
	r.await(strings.Join(p.Cmd.Args, " ")+" exits", p.HasExited)
	if p.ExitCode() != 0 {
		r.t.Fatalf("%s: %s\n%s", p.Cmd.Args, p.Cmd.ProcessState, p.output)
	}
}

// supervisor restarts `cdc-relay run` as systemd would.
type supervisor struct {
	mu         sync.Mutex
	current    *process
	isStopping bool
}

func (s *supervisor) process() *process {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current
}

// startRelay starts the program under test, and waits until it streams.
func (r *run) startRelay() {
	r.t.Helper()
	r.launchRelay()
	r.awaitStreaming()
}

func (r *run) awaitStreaming() {
	r.t.Helper()
	r.await("the relay streams", func() bool { return r.relay.process().hasStreamed.Load() })
}

// launchRelay starts the program under test, and doesn't wait.
func (r *run) launchRelay() {
	r.t.Helper()
	s := &supervisor{current: r.mustSpawn(program, "run")}
	r.relay = s
	r.goroutines.Go(func() {
		for r.restartAfterExit(s) {
		}
	})
}

// restartAfterExit waits for the current process, and reports whether it has started another one.
func (r *run) restartAfterExit(s *supervisor) bool {
	p, startedAt := s.process(), time.Now()
	<-p.Done
	hasFailedToStart := p.ExitCode() == 1 && !p.hasStreamed.Load() && !r.lastFaultAt().IsZero()
	if hasFailedToStart && r.lastFaultAt().Before(startedAt) {
		await.Poll(repeatAfter, func() bool { return r.t.Context().Err() != nil })
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case r.t.Context().Err() != nil, s.isStopping && (p.ExitCode() == 0 || p.isKilled.Load() || hasFailedToStart):
		return false
	case !hasFailedToStart && !p.isKilled.Load():
		r.abort("cdc-relay run: %s\n%s", p.Cmd.ProcessState, p.output)
		return false
	}
	next, err := r.spawn(program, "run")
	if err != nil {
		r.abort("%v", err)
		return false
	}
	s.current = next
	return true
}

// stopRelay sends SIGTERM to a relay that has finished its start, and waits for its exit.
func (r *run) stopRelay() {
	r.t.Helper()
	s := r.relay
	r.await("the relay can be stopped", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !s.isStopping && s.current.hasStreamed.Load() && allOver(r.struck()) {
			s.isStopping = true
			s.current.Signal(syscall.SIGTERM) // A fault may have killed it.
			r.relay = nil
		}
		return s.isStopping
	})
	r.await("the relay exits", s.process().HasExited)
}

var adminClient = http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

func (s *supervisor) isReady() bool {
	address := s.process().admin.Load()
	if address == nil {
		return false
	}
	response, err := adminClient.Get("http://" + *address + "/readyz")
	if err != nil {
		return false
	}
	response.Body.Close()
	return response.StatusCode == http.StatusOK
}
