package upgrade

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/kit"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/released"
)

// TestTakeoverBetweenReleases passes the slot between the previous release and this tree, in both directions.
func TestTakeoverBetweenReleases(t *testing.T) {
	long.Test(t)
	t.Parallel()
	before := released.Previous().Program(t)
	for _, way := range []string{"stop", "kill", "swap"} {
		t.Run("upgrade by "+way, func(t *testing.T) { takeOverDuringDrain(t, before, current, way) })
		t.Run("back by "+way, func(t *testing.T) { takeOverDuringDrain(t, current, before, way) })
	}
}

// takeOverDuringDrain has the standby take over while one destination gets live events and a replay, and another one
// its parked events. Each event arrives in order, and nothing stays parked or unmarked.
func takeOverDuringDrain(t *testing.T, first, second, way string) {
	t.Parallel()
	live, draining := newReceiver(t), newReceiver(t)
	i := install(t, dynamicConfig+fmt.Sprintf(
		"destinations: [ { name: live, url: %q, secrets: [ %s ], allow_private_networks: true, timeout: %s } ]\n",
		live.url, secret, timeout))
	i.run(first, "init")
	// Even two senders at this rate don't catch up with the writer.
	i.run(first, "destination", "add", "draining", "--tenant", "acme", "--url", draining.url, "--secret", secret,
		"--set", "allow_private_networks=true", "--set", "timeout="+timeout, "--set", "rate_limit=140")
	i.run(first, "destination", "pause", "draining")
	leader := i.startProcess(first)
	stopWriting, written := write(t, i.URL)
	defer stopWriting()
	i.await(`count(*) >= 1500 FROM cdc_relay.dead_letters`)
	i.run(first, "destination", "resume", "draining")
	i.run(first, "replay", "--since", "1h", "--destination", "live", "--rate", "50", "--detach")
	draining.await(t, 1)
	i.run(current, "init")
	i.start(second)
	i.await(`count(*) = 2 FROM cdc_relay.instances`)
	draining.awaitMore(t)

	i.passSlot(leader, way)
	tookOver := time.Now()
	if database.One[int](t, i.Database, `SELECT count(*) FROM cdc_relay.dead_letters WHERE state = 'SCHEDULED'`) == 0 {
		t.Error("the drain has ended before the takeover")
	}
	live.awaitMore(t)
	stopWriting()
	events := <-written
	await.Within(t, 3*time.Minute, "the drain", func() bool { return draining.received() >= events })
	t.Logf("drained %s after the takeover", time.Since(tookOver).Round(time.Second))
	i.await(`state = 'DONE' FROM cdc_relay.replays`)
	i.await(`NOT EXISTS (SELECT FROM cdc_relay.dead_letters WHERE state <> 'DELIVERED')`)
	i.await(`NOT EXISTS (SELECT FROM outbox_events WHERE processed_at IS NULL)`)
	unrecorded := 600 // two seconds of events
	if way == "stop" {
		unrecorded = 0
	}
	live.verifyWith(t, events, unrecorded)
	draining.verifyWith(t, events, unrecorded)
	i.wantWholeReplay(live)
}

// passSlot returns when the standby has the slot. After a swap, the former leader goes on running.
func (i *installation) passSlot(leader *kit.Relay, way string) {
	i.t.Helper()
	const streamer = `streamer::text FROM cdc_relay.slot_state`
	former := database.One[string](i.t, i.Database, `SELECT `+streamer)
	switch way {
	case "stop":
		leader.Stop(i.t)
	case "kill":
		leader.Kill()
	case "swap":
		leader.Signal(syscall.SIGSTOP) // Otherwise it could reconnect first.
		defer leader.Signal(syscall.SIGCONT)
		const walsender = `active_pid FROM pg_replication_slots WHERE database = current_database()`
		pid := database.One[int](i.t, i.Database, `SELECT `+walsender)
		i.Exec(i.t, `SELECT pg_terminate_backend($1)`, pid)
		i.await(fmt.Sprintf(`coalesce((SELECT %s) <> %d, false)`, walsender, pid))
		leader.Signal(syscall.SIGCONT) // It may hold locks for which the new leader waits.
	}
	i.await(fmt.Sprintf(`coalesce((SELECT %s) <> '%s', false)`, streamer, former))
}
