package e2e

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/built"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/hurry"
)

// program is the path of the binary under test.
var program string

func TestMain(m *testing.M) {
	hurry.Up()
	os.Exit(built.Main(&program, func() int { return database.Run(m) }))
}

const secret = "whsec_c2VjcmV0IG9mIHRoZSBlbmQgdG8gZW5kIHRlc3Rz"

// testbed has the database, the receiver and the config file of one test.
type testbed struct {
	*database.Database
	receiver *receiver
	config   string

	environment []string // added to the test's own for each process
}

// setup makes the testbed of a test. extra is appended to the config file.
func setup(t *testing.T, extra string) *testbed {
	t.Helper()
	b := &testbed{Database: database.New(t), receiver: newReceiver(t)}
	b.configure(t, b.destination("main", b.receiver.URL)+extra)
	return b
}

// destination is a destinations section with one entry.
func (b *testbed) destination(name, url string) string {
	return fmt.Sprintf(`
destinations:
  - name: %s
    url: %s
    secrets: [ %s ]
    allow_private_networks: true
`, name, url, secret)
}

func (b *testbed) configure(t *testing.T, rest string) {
	t.Helper()
	where := fmt.Sprintf("url: %q", b.URL)
	if os.Getenv("CDC_RELAY_TEST_PGBOUNCER") != "" && b.MayPool() {
		where = fmt.Sprintf("url: %q, replication_url: %q", b.Pooled(t), b.URL)
	}
	b.configureAs(t, where, rest)
}

// configureAs writes the config file with the given keys of database.
func (b *testbed) configureAs(t *testing.T, where, rest string) {
	t.Helper()
	if kind := os.Getenv("CDC_RELAY_TEST_OUTBOXES"); kind != "" && !strings.Contains(rest, "outbox") {
		rest += b.alternativeOutbox(t, kind)
	}
	b.config = filepath.Join(t.TempDir(), "cdc-relay.yaml")
	text := fmt.Sprintf(
		"database: { %s }\nslot: { name: %s, publication: %s }\nlog: { level: debug }\n%s", where, b.Name, b.Name, rest,
	)
	if err := os.WriteFile(b.config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// replaceConfig replaces a text of the config file, or appends to the file if old is "".
func (b *testbed) replaceConfig(t *testing.T, old, fresh string) {
	t.Helper()
	text, err := os.ReadFile(b.config)
	if err != nil {
		t.Fatal(err)
	}
	changed := string(text) + fresh
	if old != "" {
		changed = strings.Replace(string(text), old, fresh, 1)
	}
	if err := os.WriteFile(b.config, []byte(changed), 0o600); err != nil {
		t.Fatal(err)
	}
}

// addConfig appends to the config file.
func (b *testbed) addConfig(t *testing.T, more string) {
	t.Helper()
	b.replaceConfig(t, "", more)
}

// mustRun runs one command, requires exit code 0, and returns the standard output.
func (b *testbed) mustRun(t *testing.T, args ...string) string {
	t.Helper()
	code, stdout, stderr := b.run(t, args...)
	if code != 0 {
		t.Fatalf("%s: exit code %d:\n%s%s", strings.Join(args, " "), code, stdout, stderr)
	}
	return stdout
}

// run runs one command to its end. The caller checks the exit code.
func (b *testbed) run(t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	return commandWith(t, b.environment, append([]string{"--config", b.config}, args...)...)
}

func command(t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	return commandWith(t, nil, args...)
}

// commandWith adds variables, such as those that keep the clouds' SDKs from searching for real credentials.
func commandWith(t *testing.T, environment []string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Env = append(os.Environ(), environment...)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := cmd.Run()
	if _, exited := err.(*exec.ExitError); err != nil && !exited {
		t.Fatalf("run %v: %v", args, err)
	}
	code = cmd.ProcessState.ExitCode()
	if code != 0 { // A test that fails later shows this, also if it has looked only at the output.
		t.Logf("%s: exit code %d: %.2000s", strings.Join(args, " "), code, errs.String())
	}
	return code, out.String(), errs.String()
}

// background starts one command and doesn't wait for it.
func (b *testbed) background(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.Command(program, append([]string{"--config", b.config}, args...)...)
	cmd.Env = append(os.Environ(), b.environment...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Process.Kill() })
	return cmd
}

// relay is a running process of the program.
type relay struct {
	cmd  *exec.Cmd
	log  *logBuffer
	done chan struct{}
}

// start starts `cdc-relay run`; when the test ends it is killed if still there.
func (b *testbed) start(t *testing.T, flags ...string) *relay {
	t.Helper()
	return b.startCommand(t, append([]string{"run"}, flags...)...)
}

func (b *testbed) startCommand(t *testing.T, args ...string) *relay {
	t.Helper()
	r := &relay{log: &logBuffer{}, done: make(chan struct{})}
	r.cmd = exec.Command(program, append([]string{"--config", b.config}, args...)...)
	r.cmd.Stderr, r.cmd.Env = r.log, append(os.Environ(), b.environment...)
	if err := r.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		r.cmd.Wait()
		close(r.done)
	}()
	t.Cleanup(func() {
		r.kill()
		if t.Failed() {
			t.Logf("the relay's log:\n%s", r.log.tail(60))
		}
	})
	return r
}

// freeze sends SIGSTOP, and waits until the process is suspended: before that it may still read.
func (r *relay) freeze(t *testing.T) {
	t.Helper()
	if err := r.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	await.For(t, "the process to be suspended", func() bool {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", r.cmd.Process.Pid))
		_, after, _ := strings.Cut(string(stat), ") ")
		return err == nil && strings.HasPrefix(after, "T")
	})
}

// awaitLog waits until the relay has logged a text.
func (r *relay) awaitLog(t *testing.T, text string) {
	t.Helper()
	await.For(t, fmt.Sprintf("%q in the log", text), func() bool { return strings.Contains(r.log.String(), text) })
}

func (r *relay) kill() {
	r.cmd.Process.Kill()
	<-r.done
}

// stop ends the relay by SIGTERM, and requires exit code 0.
func (r *relay) stop(t *testing.T) {
	t.Helper()
	r.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-r.done:
	case <-time.After(60 * time.Second):
		t.Fatal("the relay didn't stop within a minute of SIGTERM")
	}
	if code := r.cmd.ProcessState.ExitCode(); code != 0 {
		t.Fatalf("exit code %d after SIGTERM, want 0", code)
	}
}

// logBuffer has the output of a process.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

func (b *logBuffer) tail(lines int) string {
	all := strings.Split(b.String(), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

// awaitConfirmed waits until the slot is confirmed up to the end of the WAL that is written by now.
func (b *testbed) awaitConfirmed(t *testing.T) {
	t.Helper()
	end := database.One[string](t, b.Database, `SELECT pg_current_wal_flush_lsn()::text`)
	await.For(t, "confirmation of "+end, func() bool {
		return database.One[bool](t, b.Database, `SELECT coalesce(bool_and(confirmed_flush_lsn >= $2::pg_lsn), false)
			FROM pg_replication_slots WHERE slot_name = $1`, b.Name, end)
	})
}

// frequentUpdates makes a relay that starts later send the server a status update every second.
func (b *testbed) frequentUpdates(t *testing.T) {
	t.Helper()
	b.Exec(t, `ALTER DATABASE `+b.Name+` SET wal_sender_timeout = '3s'`)
}

// awaitUpdate waits for a status update that the relay sends at least this much later than now. If it
// wrongly confirmed something, or read more than it may, that would show by then.
func (b *testbed) awaitUpdate(t *testing.T, later time.Duration) {
	t.Helper()
	due := database.One[time.Time](t, b.Database, `SELECT clock_timestamp() + $1`, later)
	await.For(t, "a status update of the relay", func() bool {
		return database.One[bool](t, b.Database, `SELECT coalesce(bool_or(reply_time >= $2), false)
			FROM pg_stat_replication JOIN pg_replication_slots ON active_pid = pid WHERE slot_name = $1`, b.Name, due)
	})
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
