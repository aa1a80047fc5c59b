package chaos

import (
	"bytes"
	"context"
	"io"
	"os/exec"
	"slices"
	"sync/atomic"
	"syscall"
	"time"
)

// relay is a process of the program.
type relay struct {
	*exec.Cmd
	inbox     string // the address of its listener
	exited    chan struct{}
	started   atomic.Bool // It has finished its start, so no fault may end it.
	stopped   bool        // by the test
	suspended bool
}

// Write receives the relay's log.
func (r *relay) Write(lines []byte) (int, error) {
	for _, message := range []string{`"streaming"`, "standing by", "claiming a shard"} {
		if bytes.Contains(lines, []byte(message)) {
			r.started.Store(true)
		}
	}
	return len(lines), nil
}

func (r *relay) hasExited() bool {
	select {
	case <-r.exited:
		return true
	default:
		return false
	}
}

func (r *relay) kill() {
	r.stopped = true
	r.Process.Kill()
	<-r.exited
}

// superviseRelays replaces the relays that have exited, as systemd would. A relay may exit by itself only if its start
// meets a fault, and not with code 2, which systemd doesn't restart.
func (w *world) superviseRelays() {
	w.relays = slices.DeleteFunc(w.relays, func(r *relay) bool {
		if !r.hasExited() {
			return false
		}
		w.note("relay %d: %s", r.Process.Pid, r.ProcessState)
		if r.ProcessState.ExitCode() == 2 || r.started.Load() && !r.stopped {
			w.t.Errorf("relay %d has ended at %s with %s; its start was finished: %t",
				r.Process.Pid, time.Now().UTC().Format(time.TimeOnly), r.ProcessState, r.started.Load())
		}
		if !r.stopped {
			w.restartAt = time.Now().Add(500 * time.Millisecond)
		}
		return true
	})
	if (len(w.relays) == 0 || w.shards > 1) && time.Now().After(w.restartAt) {
		w.startRelay()
	}
}

// maxRelays is the number of processes with shards. Without shards, there is one less.
const maxRelays = 3

func (w *world) startRelay() {
	if len(w.relays) == maxRelays || len(w.relays) == maxRelays-1 && w.shards == 1 {
		return
	}
	r := &relay{Cmd: w.command(context.Background(), "run"), exited: make(chan struct{})}
	free := slices.IndexFunc(w.partner.addresses, func(address string) bool {
		return !slices.ContainsFunc(w.relays, func(other *relay) bool { return other.inbox == address })
	})
	r.inbox = w.partner.addresses[free]
	r.Env = append(r.Env, "CHAOS_INBOX="+r.inbox)
	r.Stderr = io.MultiWriter(w.log, r)
	if err := r.Start(); err != nil {
		w.t.Fatalf("start the relay: %v", err)
	}
	go func() {
		r.Wait()
		close(r.exited)
	}()
	w.note("relay %d: started", r.Process.Pid)
	w.relays = append(w.relays, r)
}

// pickRelay returns a random relay that isn't suspended, and starts one if there is none.
func (w *world) pickRelay() *relay {
	for {
		running := slices.DeleteFunc(slices.Clone(w.relays), func(r *relay) bool { return r.suspended })
		if len(running) > 0 {
			return running[w.random.IntN(len(running))]
		}
		w.startRelay()
	}
}

func (w *world) killOne() { w.pickRelay().kill() }

func (w *world) killRelays() {
	for _, r := range w.relays {
		r.kill()
	}
}

func (w *world) restartOne() {
	r := w.pickRelay()
	r.stopped = true
	asked := time.Now()
	r.Process.Signal(syscall.SIGTERM) // a shell starts background jobs with SIGINT ignored, until the relay handles it
	select {
	case <-r.exited:
	case <-time.After(10 * time.Second):
		w.t.Errorf("relay %d didn't stop within ten seconds after %s; its stacks are in the log", r.Process.Pid,
			asked.UTC().Format(time.TimeOnly))
		r.Process.Signal(syscall.SIGQUIT)
	}
}

// suspendOne suspends a relay, often for longer than the others wait for it.
func (w *world) suspendOne() (end func()) {
	r := w.pickRelay()
	r.suspended = true
	r.Process.Signal(syscall.SIGSTOP)
	return func() {
		r.suspended = false
		r.Process.Signal(syscall.SIGCONT)
	}
}
