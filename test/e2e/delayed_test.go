package e2e

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

const withDeliverAt = "outbox: { columns: { deliver_at: deliver_at } }\n"

// insertTimed commits events of one aggregate, one step apart. Each has its time as its payload, in microseconds.
func (b *testbed) insertTimed(t *testing.T, events int, first, step time.Duration) {
	t.Helper()
	b.Exec(t, `INSERT INTO outbox_events (aggregate_id, event_type, payload, deliver_at)
		SELECT md5('a')::uuid, 'timed', to_jsonb((extract(epoch FROM at) * 1e6)::bigint), at
		FROM generate_series(0, $1::int - 1) n, LATERAL (SELECT now() + $2::interval + n * $3::interval AS at) due`,
		events, first, step)
}

// lateness returns, sorted, how long after their time the events of insertTimed have arrived. None may be early.
func lateness(t *testing.T, requests []request) (late []time.Duration) {
	t.Helper()
	for _, r := range requests {
		due, err := strconv.ParseInt(r.body, 10, 64)
		if err != nil {
			t.Fatalf("unexpected body %q", r.body)
		}
		late = append(late, r.at.Sub(time.UnixMicro(due)))
	}
	if slices.Sort(late); late[0] < 0 {
		t.Errorf("an event arrived %s early", -late[0])
	}
	return late
}

func (b *testbed) awaitDelayed(t *testing.T, want int) {
	t.Helper()
	const count = `SELECT count(*) FROM cdc_relay.dead_letters WHERE state = 'DELAYED'`
	await.For(t, fmt.Sprint(want, " delayed deliveries"), func() bool {
		return database.One[int](t, b.Database, count) == want
	})
}

func (b *testbed) wantOutput(t *testing.T, want string, args ...string) {
	t.Helper()
	if code, stdout, stderr := b.run(t, args...); code != 0 || !strings.Contains(stdout+stderr, want) {
		t.Errorf("%v: exit code %d, want %q in:\n%s%s", args, code, want, stdout, stderr)
	}
}

func TestDelayedEventsSurviveKillAndLostSlot(t *testing.T) {
	t.Parallel()
	b := setup(t, withDeliverAt)
	relay := b.start(t)
	relay.awaitLog(t, `"message":"streaming"`)
	b.insertTimed(t, 2, time.Hour, time.Hour)
	b.awaitDelayed(t, 2)
	b.insertTimed(t, 100, 0, 30*time.Millisecond)
	b.receiver.await(1)
	relay.kill()
	b.dropSlot(t)
	// The events that the relay had claimed would wait for their lease.
	b.Exec(t, `UPDATE cdc_relay.claims SET until = now()`)
	b.insertTimed(t, 100, 0, 20*time.Millisecond)
	b.insertTimed(t, 1, 3*time.Hour, 0)
	b.start(t)
	await.For(t, "the events that are due", func() bool { return distinct(b.receiver.accepted()) >= 200 })
	await.For(t, "their marks", func() bool {
		return database.One[int](t, b.Database, `SELECT count(*) FROM outbox_events WHERE processed_at IS NULL`) == 3
	})
	b.awaitDelayed(t, 3)
	lateness(t, b.receiver.requests())
}

func TestDelayedEventsCanBeListedDiscardedAndRecovered(t *testing.T) {
	t.Parallel()
	b, added := setup(t, withDeliverAt), newReceiver(t)
	relay := b.start(t)
	relay.awaitLog(t, `"message":"streaming"`)
	b.insertTimed(t, 2, time.Hour, time.Hour)
	b.awaitDelayed(t, 2)
	id := database.One[string](t, b.Database, `SELECT min(id::text) FROM outbox_events`)
	b.wantOutput(t, "main: delayed", "event", id)
	b.wantOutput(t, "2 delayed", "status")
	b.wantOutput(t, "delayed until", "dlq", "list", "--state", "DELAYED")
	b.wantOutput(t, "delivered", "event", "wait")
	code, stdout, _ := b.run(t, "event", "wait", id, "--timeout", "1ms")
	if code == 0 || !strings.Contains(stdout, "delayed") {
		t.Errorf("event wait exits with %d: %s", code, stdout)
	}
	b.mustRun(t, "dlq", "replay", "--all", "--state", "DEAD,SCHEDULED,DELAYED")
	b.mustRun(t, "dlq", "discard", "--all")
	b.wantOutput(t, "1 discarded", "dlq", "discard", id)
	b.awaitDelayed(t, 1)

	// A destination that is added later gets the other one by replay --missing, which neither sends it nor waits for it.
	entry := strings.TrimPrefix(b.destination("added", added.URL), "\ndestinations:\n")
	b.replaceConfig(t, "destinations:\n", "destinations:\n"+entry)
	relay.cmd.Process.Signal(syscall.SIGHUP)
	relay.awaitLog(t, "reloaded")
	b.wantOutput(t, "deliver_at", "replay", "--missing", "--destination", "added", "--since", "1h")
	b.awaitDelayed(t, 2)

	// At their time, the events of a removed destination become dead letters.
	b.replaceConfig(t, entry, "")
	relay.cmd.Process.Signal(syscall.SIGHUP)
	await.For(t, "the second reload", func() bool { return strings.Count(relay.log.String(), "reloaded") == 2 })
	if n := len(b.receiver.requests()) + len(added.requests()); n > 0 {
		t.Fatalf("%d events were sent early", n)
	}
	b.Exec(t, `UPDATE cdc_relay.dead_letters SET deliver_at = now()`)
	await.For(t, "one delivery and one dead letter", func() bool {
		return database.One[string](t, b.Database,
			`SELECT string_agg(state, ' ' ORDER BY state) FROM cdc_relay.dead_letters`) == "DEAD DELIVERED DISCARDED"
	})
}

// TestManyDelayedEventsHoldNothingBack logs the figures of docs/delayed-events.md.
func TestManyDelayedEventsHoldNothingBack(t *testing.T) {
	long.Test(t)
	t.Parallel()
	events, err := strconv.Atoi(cmp.Or(os.Getenv("CDC_RELAY_TEST_DELAYED_EVENTS"), "1000"))
	if err != nil {
		t.Fatal(err)
	}
	samples := min(max(events/2000, 5), 500)
	alerts, address := newReceiver(t), ports.Free(t)
	b := setup(t, withDeliverAt+fmt.Sprintf("parking: { max_rows: 100 }\nadmin: { listen: %q }\n"+
		"alerts: { urls: [ { url: %q, secrets: [ %s ], allow_private_networks: true } ] }\n", address, alerts.URL, secret))
	b.replaceConfig(t, "level: debug", "level: info")
	relay := b.start(t)
	relay.awaitLog(t, `"message":"streaming"`)
	report := func(what string, requests []request) {
		late := lateness(t, requests)
		t.Logf("%s: median %s, p99 %s, max %s", what, late[len(late)/2], late[len(late)*99/100], late[len(late)-1])
		b.receiver.reset()
	}
	live := func() []request {
		ticks := time.Tick(20 * time.Millisecond)
		for range samples {
			<-ticks
			b.insertTimed(t, 1, 0, 0)
		}
		return b.receiver.await(samples)
	}
	report("live events before", live())

	began := time.Now()
	const perTransaction = 20_000
	for left := events; left > 0; left -= perTransaction {
		b.insertTimed(t, min(left, perTransaction), 24*time.Hour, time.Second)
		b.awaitConfirmed(t)
	}
	t.Logf("%d events were written, stored and confirmed in %s", events, time.Since(began))
	b.awaitDelayed(t, events)
	report("live events afterwards", live())
	b.insertTimed(t, samples/5, 100*time.Millisecond, 97*time.Millisecond)
	report("delayed events", b.receiver.await(samples/5))

	b.awaitConfirmed(t)
	t.Log(database.One[string](t, b.Database, `SELECT format('the table takes %s; the slot holds %s of WAL',
		pg_size_pretty(pg_total_relation_size('cdc_relay.dead_letters')), pg_size_pretty(pg_current_wal_lsn() - restart_lsn))
		FROM pg_replication_slots WHERE slot_name = $1`, b.Name))
	if _, metrics := getBody("http://" + address + "/metrics"); !strings.Contains(metrics, "cdc_relay_parked_events 0\n") {
		t.Error("delayed events count as parked")
	}
	if n := len(alerts.requests()); n > 0 || strings.Contains(relay.log.String(), "reading stops") {
		t.Errorf("%d alerts, or reading has stopped", n)
	}
}
