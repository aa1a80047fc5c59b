package kit

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
)

// Relay is a Process of the program that belongs to one test, with its log.
type Relay struct {
	*Process
	Log *LogBuffer
}

// StartRelay starts a command of the program. If it still runs when the test ends, it is killed. A test that has failed
// shows the end of its log.
func StartRelay(t *testing.T, cmd *exec.Cmd) *Relay {
	t.Helper()
	log := &LogBuffer{}
	cmd.Stderr = log
	process, err := Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		process.Kill()
		// A killed process has no exit code that shows a race, and the end of its log may lack the report.
		if _, report, found := strings.Cut(log.String(), "WARNING: DATA RACE"); found {
			report, _, _ = strings.Cut(report, "==================")
			t.Errorf("the relay has a data race:%s", report)
		}
		if t.Failed() {
			t.Logf("the relay's log:\n%s", log.Tail(60))
		}
	})
	return &Relay{process, log}
}

// Freeze sends SIGSTOP, and waits until the process is suspended: before that it may still read.
func (r *Relay) Freeze(t *testing.T) {
	t.Helper()
	if err := r.Cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	await.For(t, "the process to be suspended", func() bool {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", r.Cmd.Process.Pid))
		_, after, _ := strings.Cut(string(stat), ") ")
		return err == nil && strings.HasPrefix(after, "T")
	})
}

// Continue ends a Freeze.
func (r *Relay) Continue(t *testing.T) {
	t.Helper()
	if err := r.Cmd.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
}

// AwaitLog waits until the relay has logged a text.
func (r *Relay) AwaitLog(t *testing.T, text string) {
	t.Helper()
	await.For(t, fmt.Sprintf("%q in the log", text), func() bool { return strings.Contains(r.Log.String(), text) })
}

// Reload makes the relay read its config again, and waits for that.
func (r *Relay) Reload(t *testing.T) {
	t.Helper()
	const done = "config reloaded"
	before := strings.Count(r.Log.String(), done)
	if err := r.Cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	await.For(t, "the reload", func() bool { return strings.Count(r.Log.String(), done) > before })
}

// Stop ends the relay by SIGTERM, and requires exit code 0.
func (r *Relay) Stop(t *testing.T) {
	t.Helper()
	r.Signal(syscall.SIGTERM)
	select {
	case <-r.Done:
	case <-time.After(60 * time.Second):
		t.Fatal("the relay didn't stop within a minute of SIGTERM")
	}
	if code := r.ExitCode(); code != 0 {
		t.Fatalf("exit code %d after SIGTERM, want 0", code)
	}
}

// LogBuffer has the output of a process.
type LogBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *LogBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *LogBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// Tail returns the last lines.
func (b *LogBuffer) Tail(lines int) string {
	all := strings.Split(b.String(), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}
