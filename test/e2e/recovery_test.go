package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// insertNumbers inserts one row for each number, all of one aggregate, each with a
// time of its own: rows of one statement that share it can't be put in order again.
func (b *testbed) insertNumbers(t *testing.T, from, to int) {
	t.Helper()
	b.Exec(t, `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, payload, created_at)
		SELECT gen_random_uuid(), 'a', '11111111-1111-1111-1111-111111111111', to_jsonb(n),
		now() + n * interval '1 microsecond' FROM generate_series($1::int, $2::int) n`, from, to)
}

// startAndDeliver runs init, starts a relay, and waits until it has delivered and confirmed the numbers 1 to last.
func (b *testbed) startAndDeliver(t *testing.T, last int) *relay {
	t.Helper()
	b.mustRun(t, "init")
	relay := b.start(t)
	b.insertNumbers(t, 1, last)
	b.receiver.await(last)
	b.awaitConfirmed(t)
	return relay
}

func (b *testbed) wantAllMarked(t *testing.T) {
	t.Helper()
	if n := database.One[int](t, b.Database, `SELECT count(*) FROM outbox_events WHERE processed_at IS NULL`); n != 0 {
		t.Errorf("%d rows are not marked", n)
	}
}

// withoutDuplicates returns the first request of each event.
func withoutDuplicates(requests []request) (firsts []request) {
	seen := make(map[string]bool)
	for _, r := range requests {
		if !seen[r.id()] {
			seen[r.id()] = true
			firsts = append(firsts, r)
		}
	}
	return firsts
}

// wantNumbers expects the bodies from..to, in order, once each.
func wantNumbers(t *testing.T, got []request, from, to int) {
	t.Helper()
	if len(got) != to-from+1 {
		t.Errorf("%d arrivals, want %d", len(got), to-from+1)
	}
	for i, body := range bodies(got) {
		if body != fmt.Sprint(from+i) {
			t.Fatalf("arrival %d is %s, want %d", i+1, body, from+i)
		}
	}
}

// TestFirstStartSendsUnsentRows sends unprocessed rows from before the first start, in order, before later ones.
func TestFirstStartSendsUnsentRows(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	b.Exec(t, `CREATE TABLE outbox_events (id uuid PRIMARY KEY, aggregate_type text, aggregate_id uuid, event_type text,
		payload jsonb,
		created_at timestamp DEFAULT now(), processed_at timestamp)`)
	b.insertNumbers(t, 1, 1500)
	b.Exec(t, `UPDATE outbox_events SET processed_at = now() WHERE payload <= '500'`) // sent by an earlier relay
	b.insertNumbers(t, 1501, 2500)
	b.mustRun(t, "init")
	b.insertNumbers(t, 2501, 2600) // both in the table and in the stream
	b.start(t)
	b.insertNumbers(t, 2601, 2700)
	b.receiver.await(2200)
	b.awaitConfirmed(t)
	wantNumbers(t, b.receiver.requests(), 501, 2700)
	await.For(t, "the backlog to be cleared", func() bool {
		return database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.backlog`) == 0
	})
	b.wantAllMarked(t)
}

// TestG1DroppedSlotIsRecreatedFromTable drops the slot and kills the relay that recreates it. Exactly the
// unsettled rows are sent from the table, and then the stream continues.
func TestG1DroppedSlotIsRecreatedFromTable(t *testing.T) {
	t.Parallel()
	b := setup(t, "window: { events: 500 }\n")
	relay := b.startAndDeliver(t, 2000)
	relay.stop(t)
	b.insertNumbers(t, 2001, 6000)
	b.dropSlot(t)

	relay = b.start(t)
	b.receiver.await(3000)
	const progress = "of 4000 rows that are older than the slot are settled"
	if _, stdout, _ := b.run(t, "status"); !strings.Contains(stdout, progress) {
		t.Errorf("status: %s", stdout)
	}
	relay.cmd.Process.Signal(syscall.SIGKILL)
	<-relay.done
	if !strings.Contains(relay.log.String(), "slot was lost") {
		t.Error("the log doesn't report the lost slot")
	}
	b.start(t)
	b.insertNumbers(t, 6001, 6100)
	b.receiver.await(6100) // with duplicates
	await.For(t, "all events to arrive", func() bool { return distinct(b.receiver.accepted()) == 6100 })
	b.awaitConfirmed(t)
	accepted := b.receiver.accepted()
	if duplicates := len(accepted) - 6100; duplicates > 500 {
		t.Errorf("%d duplicates, more than a window", duplicates)
	}
	wantNumbers(t, withoutDuplicates(accepted), 1, 6100)
}

// TestOnLostFailExitsWithReason expects run to exit with code 2 and not to recreate the slot with slot.on_lost:
// fail.
func TestOnLostFailExitsWithReason(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	relay := b.startAndDeliver(t, 10)
	relay.stop(t)
	b.dropSlot(t)
	b.replaceConfig(t, "slot: {", "slot: { on_lost: fail,")
	code, _, stderr := b.run(t, "run")
	if code != 2 || !strings.Contains(stderr, "is lost") || !strings.Contains(stderr, "slot.on_lost") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
	if database.One[int](t, b.Database, `SELECT count(*) FROM pg_replication_slots WHERE slot_name = $1`, b.Name) != 0 {
		t.Error("the slot was recreated despite on_lost: fail")
	}
}

// TestG5GracefulRestartsSendNoDuplicates restarts the relay ten times under load.
func TestG5GracefulRestartsSendNoDuplicates(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	b.mustRun(t, "init")
	writer := newWriter(t, b, 40)
	stopWriting := writer.start()
	for range repetitions(t, 10) {
		before, relay := len(b.receiver.requests()), b.start(t)
		b.receiver.await(before + 100)
		relay.stop(t)
	}
	b.start(t)
	stopWriting()
	committed := writer.committed()
	await.For(t, "all events to arrive", func() bool { return distinct(b.receiver.accepted()) == len(committed) })
	b.awaitConfirmed(t)
	if duplicates := verifyHistory(t, committed, b.receiver.accepted()); duplicates > 0 {
		t.Errorf("%d of %d events arrived twice", duplicates, len(committed))
	}
}

// TestTwoRelaysTakeOverFromEachOther stops and kills the relay that streams. The standby relay takes over soon,
// and sends nothing that was settled.
func TestTwoRelaysTakeOverFromEachOther(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	first := b.startAndDeliver(t, 100)
	second := b.start(t)
	second.awaitLog(t, "standing by")
	b.insertNumbers(t, 101, 200)
	b.receiver.await(200)
	b.awaitConfirmed(t)
	first.stop(t)
	stopped := time.Now()
	b.insertNumbers(t, 201, 300)
	b.receiver.await(300)
	t.Logf("took over and delivered %s after a clean stop", time.Since(stopped).Round(time.Millisecond))
	if took := time.Since(stopped); took > 30*time.Second { // half of wal_sender_timeout
		t.Errorf("the takeover took %s", took)
	}
	third := b.start(t)
	third.awaitLog(t, "standing by")
	second.kill()
	b.insertNumbers(t, 301, 400)
	b.receiver.await(400)
	b.awaitConfirmed(t)
	wantNumbers(t, b.receiver.requests(), 1, 400)
}

// dropSlot drops the slot, even if a relay streams it and keeps reconnecting.
func (b *testbed) dropSlot(t *testing.T) {
	t.Helper()
	await.For(t, "the slot to be dropped", func() bool {
		_, _ = b.Conn.Exec(
			t.Context(), `SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = $1 AND active`,
			b.Name,
		)
		_, err := b.Conn.Exec(t.Context(), `SELECT pg_drop_replication_slot($1)`, b.Name)
		return err == nil
	})
}
