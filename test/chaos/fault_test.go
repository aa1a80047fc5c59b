package chaos

import (
	"context"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/test/database"
)

// fault is a kind of failure. Its weight is its relative frequency.
type fault struct {
	name   string
	weight int
	do     func()
}

// injectFault injects a random fault and returns its name.
func (w *world) injectFault() string {
	faults := []fault{
		{"relay killed", 6, w.killOne},
		{"relay restarted", 3, w.restartOne},
		{"second relay started", 2, func() { w.startRelay() }},
		{"receiver failing", 4, func() { w.receiver.misbehave(w.random.IntN(1500)) }},
		{"network cut", 4, w.cutNetwork},
		{"connections terminated", 2, w.terminate},
		{"postgres restarted", 1, func() { w.restartPostgres("fast") }},
		{"postgres stopped at once", 1, func() { w.restartPostgres("immediate") }},
		{"postgres killed", 1, func() { w.restartPostgres("kill") }},
	}
	if !w.history.several { // messages would be lost with it
		faults = append(faults, fault{"slot dropped", 1, w.dropSlot})
	}
	if w.shards > 1 {
		faults = append(faults, fault{"relay suspended", 2, w.freezeOne}, fault{"shards changed", 2, w.reshard})
	}
	total := 0
	for _, f := range faults {
		total += f.weight
	}
	at := w.random.IntN(total)
	for _, f := range faults {
		if at -= f.weight; at < 0 {
			f.do()
			w.faults++
			w.startRelays()
			return f.name
		}
	}
	return "none"
}

// relay is a process of the program.
type relay struct {
	*exec.Cmd
	exited chan struct{}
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
	r.Process.Kill()
	<-r.exited
}

// startRelays ensures that a relay is running.
func (w *world) startRelays() {
	w.relays = slices.DeleteFunc(w.relays, (*relay).hasExited)
	if len(w.relays) == 0 || w.shards > 1 && len(w.relays) < 3 {
		w.startRelay()
	}
}

func (w *world) startRelay() {
	if len(w.relays) >= 2 && w.shards == 1 || len(w.relays) >= 3 {
		return
	}
	cmd := exec.Command(w.program, "--config", w.config, "run")
	cmd.Stderr = w.log
	if err := cmd.Start(); err != nil {
		w.t.Fatalf("start the relay: %v", err)
	}
	r := &relay{cmd, make(chan struct{})}
	go func() {
		cmd.Wait()
		close(r.exited)
	}()
	w.relays = append(w.relays, r)
}

func (w *world) killOne() {
	if len(w.relays) > 0 {
		w.relays[w.random.IntN(len(w.relays))].kill()
	}
}

func (w *world) killRelays() {
	for _, r := range w.relays {
		r.kill()
	}
}

func (w *world) restartOne() {
	if len(w.relays) == 0 {
		return
	}
	r := w.relays[w.random.IntN(len(w.relays))]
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

// cutNetwork breaks every connection between relay and Postgres, and refuses new ones for a while.
func (w *world) cutNetwork() {
	w.proxy.Stop()
	time.Sleep(time.Duration(w.random.IntN(2000)) * time.Millisecond) // the length of the fault
	if err := w.proxy.Start(); err != nil {
		w.t.Errorf("the proxy didn't start again: %v", err)
	}
}

func (w *world) terminate() {
	w.withServer(func(ctx context.Context, conn *pgx.Conn) {
		conn.Exec(ctx, `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'cdc-relay'`)
	})
}

func (w *world) restartPostgres(mode string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if mode == "kill" {
		if err := database.Kill(w.server); err != nil {
			w.t.Errorf("kill Postgres: %v", err)
		}
	} else if err := w.server.Halt(ctx, mode); err != nil {
		w.t.Errorf("stop Postgres: %v", err)
	}
	for try := 0; ; try++ {
		err := w.server.StartAgain(ctx)
		if err == nil {
			return
		}
		if try == 240 {
			w.t.Fatalf("Postgres didn't start again: %v", err)
		}
		time.Sleep(500 * time.Millisecond) // processes of the killed server are still exiting
	}
}

func (w *world) dropSlot() {
	w.withServer(func(ctx context.Context, conn *pgx.Conn) {
		var name string
		if err := conn.QueryRow(ctx, `SELECT slot_name::text FROM pg_replication_slots
			ORDER BY random() LIMIT 1`).Scan(&name); err != nil {
			return
		}
		for range 50 {
			conn.Exec(
				ctx, `SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = $1 AND active`, name,
			)
			if _, err := conn.Exec(ctx, `SELECT pg_drop_replication_slot($1)`, name); err == nil {
				return
			}
		}
	})
}

// freezeOne suspends a relay for longer than the others wait for it.
func (w *world) freezeOne() {
	if len(w.relays) < 2 {
		return
	}
	frozen := w.relays[w.random.IntN(len(w.relays))]
	frozen.Process.Signal(syscall.SIGSTOP)
	time.Sleep(time.Duration(2+w.random.IntN(18)) * time.Second) // the length of the fault
	frozen.Process.Signal(syscall.SIGCONT)
}

// reshard changes the number of shards. Another fault may make it fail; a later call retries.
func (w *world) reshard() {
	to := []int{4, 6, 2, 1}[w.random.IntN(4)]
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, w.program, "--config", w.config, "reshard", strconv.Itoa(to)).CombinedOutput()
	w.t.Logf("reshard %d: %v: %s", to, err, lastLine(string(out)))
}

func lastLine(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return lines[len(lines)-1]
}

func (w *world) withServer(do func(context.Context, *pgx.Conn)) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	conn, err := pgx.Connect(ctx, w.server.URL)
	if err != nil {
		w.t.Errorf("connect to Postgres: %v", err)
		return
	}
	defer conn.Close(ctx)
	do(ctx, conn)
}
