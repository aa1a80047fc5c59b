package growth

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/test/database"
)

func (r *run) process(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(r.t.Context(), program, append([]string{"--config", r.config}, args...)...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CDC_RELAY_") })
	cmd.Env = append(cmd.Env, tempo.Variable+"=10")
	return cmd
}

// command runs a command, and returns its output. The exit code of status and doctor only says what they have found.
func (r *run) command(line string) string {
	r.t.Helper()
	cmd := r.process(strings.Fields(line)...)
	var errors bytes.Buffer
	cmd.Stderr = &errors
	out, err := cmd.Output()
	isFinding := (strings.HasPrefix(line, "status") || line == "doctor") && len(out) > 0
	if err != nil && !isFinding {
		r.t.Fatalf("cdc-relay %s: %v\n%s%s", line, err, out, &errors)
	}
	return string(out)
}

func (r *run) startRelay() {
	cmd := r.process("run")
	var log bytes.Buffer
	cmd.Stdout, cmd.Stderr = &log, &log
	if err := cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	r.stopRelay = sync.OnceFunc(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // The end of the test may have killed it.
		err := cmd.Wait()
		if r.t.Failed() {
			r.t.Logf("cdc-relay run: %v\n%s", err, log.Bytes()[max(0, log.Len()-2000):])
		}
	})
	r.t.Cleanup(r.stopRelay)
	r.awaitSQL(`EXISTS (SELECT FROM pg_stat_replication WHERE state = 'streaming')`)
}

func (r *run) request(method, url, token, body string) {
	r.t.Helper()
	request, err := http.NewRequestWithContext(r.t.Context(), method, "http://"+url, strings.NewReader(body))
	if err != nil {
		r.t.Fatal(err)
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		r.t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		r.t.Errorf("%s: status %d, %v: %.200s", url, response.StatusCode, err, text)
	}
}

// write commits events for a destination, a hundred in each transaction. With 0 aggregates, the events have no order.
func (r *run) write(destination string, events, aggregates int) {
	for first := 0; first < events; first += 100 {
		r.Exec(r.t, `INSERT INTO outbox_events (aggregate_type, aggregate_id, event_type, tenant, payload)
			SELECT 'order', md5($1::text || n / 2 % nullif($2, 0))::uuid, $1, $1, '{"total": 12.5}'
			FROM generate_series($3::integer, $4) n`, destination, aggregates, first, min(first+100, events)-1)
	}
}

// park writes events while their receiver is down.
func (r *run) park(destination string, events, aggregates int) {
	r.isDown.Store(true)
	r.write(destination, events, aggregates)
	r.awaitConfirmed()
}

// loseSlot stops the relay, and drops its slot.
func (r *run) loseSlot() {
	r.stopRelay()
	r.awaitSQL(`NOT active FROM pg_replication_slots`)
	r.Exec(r.t, `SELECT pg_drop_replication_slot('growth')`)
}

func (r *run) awaitConfirmed() {
	r.t.Helper()
	r.awaitSQL(`confirmed_flush_lsn >= $1::text::pg_lsn FROM pg_replication_slots`,
		r.text(`SELECT pg_current_wal_flush_lsn()`))
}

func (r *run) awaitDelivered(destination string) {
	r.t.Helper()
	r.awaitSQL(`NOT EXISTS (SELECT FROM outbox_events WHERE processed_at IS NULL AND event_type = $1)`, destination)
}

// awaitJobs waits for a search for missed rows. That takes two of the intervals that most other jobs have.
func (r *run) awaitJobs() {
	r.t.Helper()
	since := r.text(`SELECT now()`)
	r.await("the relay searches for missed rows", func() bool {
		r.Exec(r.t, `UPDATE cdc_relay.slot_state SET sweep_at = now() WHERE sweep_at > now()`)
		return database.One[bool](r.t, r.Database,
			`SELECT EXISTS (SELECT FROM cdc_relay.outboxes WHERE horizon_at > $1::text::timestamptz)`, since)
	})
}

func (r *run) text(query string) string {
	return database.One[string](r.t, r.Database, `SELECT (`+query+`)::text`)
}
