package e2e

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

func (r request) isReplay() bool { return r.header.Get("Cdc-Relay-Replay") != "" }

// holdReplays keeps the requests of replays unanswered until release is called.
func (r *receiver) holdReplays(t *testing.T) (release func()) {
	released := make(chan struct{})
	r.respondWith(func(_ http.ResponseWriter, got request) {
		if got.isReplay() {
			<-released
		}
	})
	release = sync.OnceFunc(func() { close(released) })
	t.Cleanup(release)
	return release
}

// startWithHistory delivers events of ten aggregates, and makes the receiver forget them.
func (b *testbed) startWithHistory(t *testing.T, events int) *relay {
	t.Helper()
	b.mustRun(t, "init")
	relay := b.start(t)
	b.insertMany(t, 1, events)
	b.awaitTrue(t, `SELECT count(*) = $1 FROM cdc_relay.deliveries`, events)
	b.receiver.reset()
	return relay
}

func (b *testbed) awaitTrue(t *testing.T, query string, args ...any) {
	t.Helper()
	await.Within(t, 30*time.Second, query, func() bool { return database.One[bool](t, b.Database, query, args...) })
}

// startJob starts replay or recover for the last hour, and returns the job's id.
func (b *testbed) startJob(t *testing.T, command string) string {
	t.Helper()
	return strings.Fields(b.mustRun(t, command, "--destination=main", "--since=1h", "--rate=0", "--detach"))[1]
}

// awaitJob returns a job once it sends nothing more.
func (b *testbed) awaitJob(t *testing.T, id string) (job replayJob) {
	t.Helper()
	b.awaitTrue(t, `SELECT ended_at IS NOT NULL AND parked = 0 FROM cdc_relay.replays WHERE id = $1`, id)
	if err := json.Unmarshal([]byte(b.mustRun(t, "replay", "show", id, "--output=json")), &job); err != nil {
		t.Fatal(err)
	}
	return job
}

func TestG2CancelledReplayStartsNoRequest(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		parked bool
		shards string
	}{"queued": {false, "1"}, "parked": {true, "1"}, "parked in shards": {true, "2"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, "")
			b.replaceConfig(t, "publication:", "shards: "+c.shards+", publication:")
			relay := b.startWithHistory(t, 100)
			release := b.receiver.holdReplays(t)
			if c.parked {
				b.pauseAndPark(t, relay)
			}
			id := b.startJob(t, "replay")
			if c.parked {
				b.awaitTrue(t, `SELECT parked = 100 FROM cdc_relay.replays`)
				b.mustRun(t, "destination", "resume", "main")
			}
			await.For(t, "a request", func() bool { return slices.ContainsFunc(b.receiver.requests(), request.isReplay) })
			b.wantExit(t, "replay cancel "+id, 0, "CANCELLED", " 0 parked")
			release()
			b.insertMany(t, 1001, 1010) // Each follows whatever is left in its lane.
			b.awaitTrue(t, `SELECT bool_and(processed_at IS NOT NULL) FROM outbox_events`)
			sent := len(replayed(t, b.receiver.requests()))
			if sent > 10 {
				t.Fatalf("%d were sent, want at most the one in flight for each of 10 aggregates", sent)
			}
			if job := b.awaitJob(t, id); job.Delivered != sent || job.Skipped != 0 {
				t.Errorf("%d were sent, and the job is %+v", sent, job)
			}
		})
	}
}

// The dead letter 1 is being sent again, and the relay has event 2 in memory behind it.
func TestG4CancelledRecoveryBlocksItsLaneAgain(t *testing.T) {
	t.Parallel()
	b := setupRepairs(t, "    on_dead: block\n")
	b.receiver.refuse(http.StatusGone, "1")
	b.start(t)
	b.commitNumber(t, "x", 1)
	b.commitNumber(t, "x", 2)
	b.awaitLetters(t, "DEAD SCHEDULED")
	b.awaitConfirmed(t)
	cancelled, release := context.WithCancel(t.Context())
	defer release()
	b.receiver.respondWith(func(w http.ResponseWriter, r request) {
		if r.body == "1" {
			<-cancelled.Done()
			w.WriteHeader(http.StatusGone)
		}
	})
	id := b.startJob(t, "recover")
	b.receiver.await(2)
	b.mustRun(t, "replay", "cancel", id)
	release()
	b.commitNumber(t, "y", 3)
	b.awaitConfirmed(t)
	b.wantAccepted(t, "3")

	b.receiver.respondWith(nil)
	b.mustRun(t, "dlq", "retry", "--all")
	b.awaitTrue(t, `SELECT bool_and(processed_at IS NOT NULL) FROM outbox_events`)
	b.wantAccepted(t, "3", "1", "2")
}

// pauseAndPark pauses the destination, and parks an event of each aggregate. A running relay would learn of the pause
// only a moment later, so the relay is restarted.
func (b *testbed) pauseAndPark(t *testing.T, running *relay) {
	t.Helper()
	running.stop(t)
	b.mustRun(t, "destination", "pause", "main")
	b.start(t)
	b.insertMany(t, 501, 510)
	b.awaitTrue(t, `SELECT count(*) = 10 FROM cdc_relay.dead_letters`)
}

func TestG6LiveEventBehindAReplayHoldsNoWAL(t *testing.T) {
	t.Parallel()
	b := setup(t, "    concurrency: 4\n    timeout: 1m\n") // Two lanes are being sent, and eight wait.
	b.startWithHistory(t, 50)
	release := b.receiver.holdReplays(t)
	id := b.startJob(t, "replay")
	b.receiver.await(1)
	b.insertMany(t, 51, 60)
	end := database.One[string](t, b.Database, `SELECT pg_current_wal_flush_lsn()::text`)
	b.awaitTrue(t, `SELECT confirmed_flush_lsn >= $2::pg_lsn FROM pg_replication_slots WHERE slot_name = $1`, b.Name, end)
	release()
	job := b.awaitJob(t, id)
	b.awaitTrue(t, `SELECT bool_and(processed_at IS NOT NULL) FROM outbox_events`)
	if all := b.receiver.requests(); job.Delivered != 50 || len(replayed(t, all)) != 50 || len(all) != 60 {
		t.Errorf("%d requests, want 60; the job is %+v", len(all), job)
	}
}

func TestG5RestartOfPostgresRepeatsNothingOfAReplay(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for command, delivered := range map[string]int{"replay": 700, "recover": 0} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			b, server := ownServer(t, nil, "    timeout: 1m\n")
			relay := b.startWithHistory(t, delivered)
			// The stream ignores marked rows.
			b.Exec(t, `INSERT INTO outbox_events
					(id, aggregate_type, aggregate_id, event_type, payload, created_at, processed_at)
				SELECT gen_random_uuid(), 'a', md5((n % 10)::text)::uuid, 'missed', to_jsonb(n),
					now() + n * interval '1 microsecond', now()
				FROM generate_series($1 + 1, 700) n`, delivered)
			release := b.receiver.holdReplays(t)
			id := b.startJob(t, command)
			b.receiver.await(1)
			if err := server.Halt(t.Context(), "fast"); err != nil {
				t.Fatal(err)
			}
			if err := server.StartAgain(t.Context()); err != nil {
				t.Fatal(err)
			}
			b.Reconnect(t)
			relay.awaitLog(t, `"resumed":true`)
			release()
			job := b.awaitJob(t, id)
			if sent := replayed(t, b.receiver.requests()); len(sent) != 700 || job.Delivered != 700 || job.Total != 700 {
				t.Errorf("%d were sent, want 700; the job is %+v", len(sent), job)
			}
		})
	}
}

// The former leader wakes with a window of the replay in its lanes, after the other process has taken over.
func TestG5SwapRepeatsOnlyTheRequestsOfAReplayInFlight(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := setup(t, "    timeout: 1m\n")
	leader := b.startWithHistory(t, 700)
	b.startCommand(t, "run").awaitLog(t, "standing by")
	release := b.receiver.holdReplays(t)
	id := b.startJob(t, "replay")
	b.receiver.await(1)
	leader.freeze(t)
	b.Exec(t, `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
		WHERE datname = current_database() AND pid <> pg_backend_pid()`)
	b.awaitTrue(t, `SELECT starts > 1 FROM cdc_relay.replays`)
	leader.cmd.Process.Signal(syscall.SIGCONT)
	leader.awaitLog(t, "standing by")
	release()
	job := b.awaitJob(t, id)
	if sent := b.receiver.requests(); distinct(sent) != 700 || len(sent) > 710 || job.Delivered != 700 {
		t.Errorf("%d requests for %d events, want 700 and at most 10 more; the job is %+v", len(sent), distinct(sent), job)
	}
}

// TestG8ReplayAccountsForUnsentEvents takes events away from a replay whose command waits for it.
func TestG8ReplayAccountsForUnsentEvents(t *testing.T) {
	t.Parallel()
	for name, statement := range map[string]string{
		"deleted rows": `DELETE FROM outbox_events WHERE payload > '10'`,
		"deleted log": `DELETE FROM cdc_relay.deliveries
			WHERE outbox_id IN (SELECT id::text FROM outbox_events WHERE payload > '10')`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, "")
			b.startWithHistory(t, 30).stop(t)
			var command sync.WaitGroup
			defer command.Wait()
			command.Go(func() { b.wantExit(t, "replay --since=1h --event-type=*.even", 1, "5 of 15", "10 skipped") })
			b.awaitTrue(t, `SELECT EXISTS (SELECT FROM cdc_relay.replays)`)
			b.Exec(t, statement)
			b.start(t)
		})
	}
}

func TestG8ReplayEndsIfItsParkedEventsAreDiscarded(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	b.pauseAndPark(t, b.startWithHistory(t, 20))
	id := b.startJob(t, "replay")
	b.awaitTrue(t, `SELECT parked = 20 FROM cdc_relay.replays`)
	b.mustRun(t, "dlq", "discard", "--all", "--state=SCHEDULED")
	if job := b.awaitJob(t, id); job.Skipped != 20 {
		t.Errorf("the job is %+v, want 20 skipped", job)
	}
}

func TestG8ReplayEndsIfItsDestinationIsDisabled(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := setupRows(t, "")
	b.Exec(t, b.register("main"))
	b.pauseAndPark(t, b.startWithHistory(t, 20))
	id := b.startJob(t, "replay")
	b.awaitTrue(t, `SELECT parked = 20 FROM cdc_relay.replays`)
	b.mustRun(t, "destination", "disable", "main")
	if job := b.awaitJob(t, id); job.Dead != 20 || job.Skipped != 0 {
		t.Errorf("the job is %+v, want 20 dead", job)
	}
}

// The command is killed between its first two statements.
func TestRelayCompletesAnInterruptedCancel(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	b.pauseAndPark(t, b.startWithHistory(t, 20))
	id := b.startJob(t, "replay")
	b.awaitTrue(t, `SELECT parked = 20 FROM cdc_relay.replays`)
	b.Exec(t, `UPDATE cdc_relay.replays SET state = 'CANCELLED', ended_at = now()`)
	b.awaitJob(t, id)
	if n := b.scheduled(t); n != 10 {
		t.Errorf("%d events are parked, want the 10 live ones", n)
	}
}

func TestReplayPreviewLeavesOutErasedEvents(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	b.startWithHistory(t, 3)
	id := database.One[string](t, b.Database, `SELECT min(id::text) FROM outbox_events`)
	b.mustRun(t, "erase", "--yes", "--event", id)
	b.wantExit(t, "replay --since=1h", 0, "2 of 2 delivered")
}

// The second replay is queued for longer than the log and the rows are kept.
func TestG8ReplaysOutlastRetention(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := setup(t, "")
	b.startWithHistory(t, 1200).stop(t)
	slow := strings.Fields(b.mustRun(t, "replay", "--since=1h", "--rate=100", "--detach"))[1]
	queued := b.startJob(t, "replay")
	b.addConfig(t, "delivery_log: { retention: 2s }\noutbox: { retention: 2s }\n")
	b.start(t)
	for _, id := range []string{slow, queued} {
		if job := b.awaitJob(t, id); job.Delivered != 1200 {
			t.Errorf("the job is %+v, want 1200 delivered", job)
		}
	}
}
