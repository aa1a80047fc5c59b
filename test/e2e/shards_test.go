package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// sharded is a testbed whose outbox has several slots.
func sharded(t *testing.T, shards int, extra string) *testbed {
	t.Helper()
	b := setup(t, extra)
	b.replaceConfig(t, "publication:", fmt.Sprintf("shards: %d, publication:", shards))
	if code, stdout, stderr := b.run(t, "init"); code != 0 {
		t.Fatalf("init: exit code %d: %s%s", code, stdout, stderr)
	}
	return b
}

// shardCounts returns how many shards each process reports, in descending order.
func (b *testbed) shardCounts(t *testing.T) string {
	t.Helper()
	return database.One[string](t, b.Database, `SELECT coalesce(string_agg(cardinality(shards)::text, ' '
		ORDER BY cardinality(shards) DESC), '')
		FROM cdc_relay.shard_holders WHERE seen_at > now() - interval '5 seconds'`)
}

// activeSlots counts the active slots.
func (b *testbed) activeSlots(t *testing.T) int {
	t.Helper()
	return database.One[int](
		t, b.Database, `SELECT count(*) FROM pg_replication_slots WHERE database = $1 AND active`, b.Name,
	)
}

// awaitAllConfirmed waits until every slot has confirmed all that was written so far.
func (b *testbed) awaitAllConfirmed(t *testing.T) {
	t.Helper()
	end := database.One[string](t, b.Database, `SELECT pg_current_wal_flush_lsn()::text`)
	await.For(t, "confirmation of "+end+" by every slot", func() bool {
		return database.One[bool](
			t, b.Database,
			`SELECT coalesce(bool_and(confirmed_flush_lsn >= $2::pg_lsn), false) FROM pg_replication_slots
				WHERE database = $1 AND slot_name !~ '_held_'`,
			b.Name, end,
		)
	})
}

// TestShardsAreBalancedAndTakenOver runs several relays with four slots. A killed and a stopped one are replaced,
// and no event is lost or out of order.
func TestShardsAreBalancedAndTakenOver(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := sharded(t, 4, "")
	relays := []*relay{b.start(t), b.start(t)}
	await.For(t, "two processes to own two shards each", func() bool {
		return b.shardCounts(t) == "2 2" && b.activeSlots(t) == 4
	})
	committed := write(t, b, 4000, 200)
	b.receiver.await(len(committed))
	b.awaitAllConfirmed(t)
	if duplicates := verifyHistory(t, committed, b.receiver.accepted()); duplicates > 0 {
		t.Errorf("%d events arrived twice", duplicates)
	}
	relays = append(relays, b.start(t))
	await.For(t, "a third process to claim a shard", func() bool {
		return b.shardCounts(t) == "2 1 1" && b.activeSlots(t) == 4
	})
	b.receiver.reset()

	relays[0].kill()
	relays[1].freeze(t)
	began := time.Now()
	committed = write(t, b, 4000, 200)
	await.For(t, "all events to arrive", func() bool { return distinct(b.receiver.accepted()) == len(committed) })
	t.Logf("the last event arrived %s after one process was killed and one suspended",
		time.Since(began).Round(time.Millisecond))
	before := len(b.receiver.accepted())
	relays[1].cmd.Process.Signal(syscall.SIGCONT)
	await.For(t, "the resumed process to claim shards again", func() bool {
		return b.shardCounts(t) == "2 2" && b.activeSlots(t) == 4
	})
	b.awaitAllConfirmed(t)
	verifyHistory(t, committed, b.receiver.accepted())
	if again := len(b.receiver.accepted()) - before; again > 100 {
		t.Errorf("%d events were sent by a process that had lost them", again)
	}
	for _, r := range relays[1:] {
		r.stop(t)
	}
	for _, r := range relays {
		if strings.Contains(r.log.String(), `"level":"panic"`) || strings.Contains(r.log.String(), "panic:") {
			t.Error("a process panicked")
		}
	}
}

// TestReshardWhileEventsFlow changes the number of slots while events flow. No event is lost, sent twice or out of
// order.
func TestReshardWhileEventsFlow(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := sharded(t, 1, "")
	relays := []*relay{b.start(t), b.start(t)}
	committed := make(map[string]place)
	for _, to := range []int{3, 5, 2, 1} {
		done := make(chan map[string]place)
		go func() { done <- write(t, b, 3000, 200) }()
		code, stdout, stderr := b.run(t, "reshard", fmt.Sprint(to))
		if code != 0 {
			t.Fatalf("reshard %d: exit code %d: %s%s", to, code, stdout, stderr)
		}
		t.Logf("to %d:\n%s", to, stdout)
		for id, p := range <-done {
			committed[id] = p
		}
		await.For(
			t, fmt.Sprintf("all events to arrive with %d shards", to),
			func() bool { return distinct(b.receiver.accepted()) == len(committed) },
		)
		await.For(t, "each slot to be streamed", func() bool { return b.activeSlots(t) == to })
		if slots := database.One[int](t, b.Database, `SELECT count(*) FROM pg_replication_slots
			WHERE database = $1`, b.Name); slots != to {
			t.Errorf("there are %d slots, want %d", slots, to)
		}
		if code, stdout, stderr := b.run(t, "doctor"); code != 0 {
			t.Errorf("doctor: exit code %d: %s%s", code, stdout, stderr)
		}
	}
	b.awaitAllConfirmed(t)
	if duplicates := verifyHistory(t, committed, b.receiver.accepted()); duplicates > 0 {
		t.Errorf("%d events arrived twice", duplicates)
	}
	for _, r := range relays {
		r.stop(t)
	}
	if code, stdout, stderr := b.run(t, "teardown", "--yes"); code != 0 {
		t.Errorf("teardown: exit code %d: %s%s", code, stdout, stderr)
	}
	if left := database.One[int](t, b.Database, `SELECT (SELECT count(*) FROM pg_replication_slots
		WHERE database = $1) + (SELECT count(*) FROM pg_publication)`, b.Name); left != 0 {
		t.Errorf("teardown left %d slots and publications", left)
	}
}

// TestShardsReplayAsOneOutbox replays from the table and from held WAL, and drains the outbox, with three slots.
func TestShardsReplayAsOneOutbox(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := sharded(t, 3, quickRetries)
	if code, stdout, stderr := b.run(t, "checkpoint", "save", "before", "--hold"); code != 0 {
		t.Fatalf("checkpoint save: exit code %d: %s%s", code, stdout, stderr)
	}
	first, second := b.start(t), b.start(t)
	committed := write(t, b, 400, 40)
	b.receiver.await(len(committed))
	b.awaitAllConfirmed(t)
	again := func(what string, args ...string) {
		t.Helper()
		b.receiver.reset()
		code, stdout, stderr := b.run(t, append([]string{"replay", "--rate", "0"}, args...)...)
		if code != 0 || distinct(b.receiver.accepted()) != len(committed) {
			t.Fatalf("%s: exit code %d, %d events: %s%s", what, code, distinct(b.receiver.accepted()), stdout, stderr)
		}
		if duplicates := verifyHistory(t, committed, b.receiver.accepted()); duplicates > 0 {
			t.Errorf("%s sent %d events twice", what, duplicates)
		}
	}
	again("a replay from the table", "--since", "1h")
	b.Exec(t, `DELETE FROM outbox_events`)
	again("a replay from the held WAL", "--from-checkpoint", "before")
	if code, _, stderr := b.run(t, "checkpoint", "save", "after"); code != 0 {
		t.Fatal(stderr)
	}
	b.receiver.reset()
	committed = write(t, b, 90, 30)
	b.receiver.await(len(committed))
	b.awaitAllConfirmed(t)
	again("a replay of what came after a checkpoint", "--from-checkpoint", "after")
	first.stop(t)
	second.stop(t)
	b.receiver.reset()
	committed = write(t, b, 400, 40)
	if code, stdout, stderr := b.run(t, "run", "--until-drained"); code != 0 {
		t.Fatalf("run --until-drained: exit code %d: %s%s", code, stdout, stderr)
	}
	verifyHistory(t, committed, b.receiver.accepted())
	if code, stdout, _ := b.run(t, "status"); code != 0 || strings.Count(stdout, "shard  ") != 3 {
		t.Errorf("status: exit code %d: %s", code, stdout)
	}
}
