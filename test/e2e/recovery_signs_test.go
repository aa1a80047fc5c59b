package e2e

import (
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// outage parks events for a receiver that answers with a status. It returns when they wait, with the repair.
func (b *testbed) outage(t *testing.T, status, events int) (r *relay, repair func()) {
	t.Helper()
	var repaired atomic.Bool
	b.receiver.respondWith(func(w http.ResponseWriter, _ request) {
		if !repaired.Load() {
			w.WriteHeader(status)
		}
	})
	b.mustRun(t, "init")
	r = b.start(t)
	b.Exec(t, `INSERT INTO outbox_events (id, payload)
		SELECT gen_random_uuid(), '{}' FROM generate_series(1, $1::int)`, events)
	await.For(t, "the events to be parked", func() bool { return b.scheduled(t) == events })
	b.awaitConfirmed(t)
	return r, func() { repaired.Store(true) }
}

func (b *testbed) scheduled(t *testing.T) int {
	t.Helper()
	return database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.dead_letters WHERE state = 'SCHEDULED'`)
}

func (b *testbed) awaitParkedDelivered(t *testing.T, events int) {
	t.Helper()
	await.For(t, "the parked events to be delivered", func() bool {
		const delivered = `SELECT count(*) FROM cdc_relay.dead_letters WHERE state = 'DELIVERED'`
		return database.One[int](t, b.Database, delivered) == events
	})
}

const longSchedule = "retry: { inline: { attempts: 1 }, schedule: [ 5h ] }\n"

func TestFirstSignOfRecoveryMakesWaitingEventsDue(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for name, sign := range map[string]func(*testing.T, *testbed, *relay){
		"success": func(t *testing.T, b *testbed, _ *relay) { b.insertNumbers(t, 1, 1) },
		"success after a restart": func(t *testing.T, b *testbed, r *relay) {
			r.stop(t)
			b.start(t)
			b.insertNumbers(t, 1, 1)
		},
		"test": func(t *testing.T, b *testbed, _ *relay) { b.mustRun(t, "destination", "test", "main") },
		"resume": func(t *testing.T, b *testbed, _ *relay) {
			b.mustRun(t, "destination", "pause", "main")
			b.mustRun(t, "destination", "resume", "main")
		},
		"new URL": func(t *testing.T, b *testbed, r *relay) {
			b.replaceConfig(t, b.receiver.URL, b.receiver.URL+"/new")
			if err := r.cmd.Process.Signal(syscall.SIGHUP); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, longSchedule)
			relay, repair := b.outage(t, http.StatusServiceUnavailable, 5)
			repair()
			sign(t, b, relay)
			b.awaitParkedDelivered(t, 5)
		})
	}
}

func TestOpenCircuitIsTestedAtOnceOnRequest(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for name, commands := range map[string][]string{
		"retry":  {"dlq replay 30 --state SCHEDULED"},
		"test":   {"destination test main"},
		"resume": {"destination pause main", "destination resume main"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, longSchedule+"circuit_breaker: { min_rounds: 5, pause: 1h }\n")
			relay, repair := b.outage(t, http.StatusInternalServerError, 100)
			relay.awaitLog(t, `"to":"open"`)
			repair()
			for _, command := range commands {
				b.mustRun(t, strings.Fields(command)...)
			}
			b.awaitParkedDelivered(t, 100)
		})
	}
}

func TestStatusAndDoctorSuggestAutoConcurrency(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := setup(t, "")
	b.receiver.respondWith(func(http.ResponseWriter, request) { <-time.After(500 * time.Millisecond) })
	b.mustRun(t, "init")
	b.start(t)
	b.Exec(t, `INSERT INTO outbox_events (id, payload) SELECT gen_random_uuid(), '{}' FROM generate_series(1, 6000)`)
	for _, command := range []string{"status", "doctor"} {
		await.For(t, command+" to suggest auto", func() bool {
			_, out, _ := b.run(t, command)
			return strings.Contains(out, "up to 64 at a time, limited by concurrency") &&
				strings.Contains(out, "concurrency: auto")
		})
	}
}
