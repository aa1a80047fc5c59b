package chaos

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/kit"
	"github.com/cdc-relay/cdc-relay/test/production"
)

// relay is a process of the program.
type relay struct {
	*kit.Process
	number     int
	log        io.Writer
	streamedAt atomic.Int64 // when it last began to stream, in Unix nanoseconds
	host       *host
	alerts     *sync.Map   // see world.openers
	started    atomic.Bool // It has finished its start, so no fault may end it.
	stopped    bool        // by the test
	frozen     bool
}

// Write receives the relay's log.
func (r *relay) Write(lines []byte) (int, error) {
	for _, message := range []string{`"streaming"`, "standing by", "claiming a shard"} {
		if bytes.Contains(lines, []byte(message)) {
			r.started.Store(true)
		}
	}
	if bytes.Contains(lines, []byte(`"streaming"`)) {
		r.streamedAt.Store(time.Now().UnixNano())
	}
	for line := range bytes.Lines(lines) {
		fmt.Fprintf(r.log, "relay %d: %s", r.number, line)
		r.noteAlert(line)
	}
	return len(lines), nil
}

func (r *relay) kill() {
	r.stopped = true
	r.Kill()
}

// superviseRelays replaces the relays that have exited, as systemd would. A relay may exit by itself only if its start
// meets a fault, and not with code 2, which systemd doesn't restart.
func (w *world) superviseRelays() {
	w.relays = slices.DeleteFunc(w.relays, func(r *relay) bool {
		if !r.HasExited() {
			return false
		}
		w.note("relay %d: %s", r.number, r.Cmd.ProcessState)
		if r.ExitCode() == 2 || r.started.Load() && !r.stopped {
			w.t.Errorf("relay %d has ended at %s with %s; its start was finished: %t",
				r.number, time.Now().UTC().Format(time.TimeOnly), r.Cmd.ProcessState, r.started.Load())
		}
		if !r.stopped {
			w.restartAt = time.Now().Add(500 * time.Millisecond)
		}
		return true
	})
	if time.Now().After(w.restartAt) {
		w.startRelay()
	}
}

// maxRelays is the number of processes with shards. Without shards, there is one less.
const maxRelays = 3

func (w *world) startRelay() {
	if len(w.relays) == maxRelays || len(w.relays) == maxRelays-1 && w.shards == 1 {
		return
	}
	w.started++
	free := w.hosts[slices.IndexFunc(w.hosts, func(h *host) bool {
		return !slices.ContainsFunc(w.relays, func(other *relay) bool { return other.host == h })
	})]
	r := &relay{number: w.started, log: w.log, host: free, alerts: &w.openers}
	cmd := w.command(context.Background(), free.name, "run")
	cmd.Env = append(cmd.Env, "CHAOS_INBOX="+free.inbox, fmt.Sprint("CHAOS_RELAY=", r.number))
	cmd.Stderr = r
	var err error
	r.Process, err = kit.Start(cmd)
	if err != nil {
		w.t.Fatalf("start the relay: %v", err)
	}
	w.note("relay %d: started", r.number)
	w.relays = append(w.relays, r)
}

// pickRelay returns a random relay that isn't frozen, and starts one if there is none.
func (w *world) pickRelay() *relay {
	for {
		running := slices.DeleteFunc(slices.Clone(w.relays), func(r *relay) bool { return r.frozen })
		if len(running) > 0 {
			return running[w.random.IntN(len(running))]
		}
		w.startRelay()
	}
}

// leader returns the relay that began to stream last, among those that aren't frozen.
func (w *world) leader() *relay {
	leader := w.pickRelay()
	for _, r := range w.relays {
		if !r.frozen && r.streamedAt.Load() > leader.streamedAt.Load() {
			leader = r
		}
	}
	return leader
}

func (w *world) awaitStart() {
	await.For(w.t, "a relay to stream", func() bool {
		w.superviseRelays()
		return w.leader().streamedAt.Load() > 0
	})
}

func (w *world) killRelays() {
	for _, r := range w.relays {
		r.kill()
	}
}

func (w *world) stop(r *relay) {
	r.stopped = true
	asked := time.Now()
	r.Signal(syscall.SIGTERM) // a shell starts background jobs with SIGINT ignored, until the relay handles it
	select {
	case <-r.Done:
	case <-time.After(20 * time.Second):
		w.t.Errorf("relay %d didn't stop within 20 s after %s; its stacks are in the log", r.number,
			asked.UTC().Format(time.TimeOnly))
		r.Signal(syscall.SIGQUIT)
	}
}

// deployBesideHangingEndpoint stops the leader while the dynamic destination answers nothing.
func (w *world) deployBesideHangingEndpoint() {
	hangs := production.Fault{Name: "customer hanging", Cost: production.Refusals, Destination: w.customer.destination}
	defer w.timeline.Begin(hangs)()
	w.customer.hanging.Store(true)
	defer w.customer.hanging.Store(false)
	w.runFor(500 * time.Millisecond)
	w.stop(w.leader())
}

// freeze suspends a relay, often for longer than Postgres and the other relays wait for it.
func freeze(pick func() *relay) func() (end func()) {
	return func() func() {
		r := pick()
		r.frozen = true
		r.Signal(syscall.SIGSTOP)
		return func() {
			r.frozen = false
			r.Signal(syscall.SIGCONT)
		}
	}
}
