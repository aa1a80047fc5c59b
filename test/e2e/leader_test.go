package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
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

const streamingLine = `"message":"streaming"`

func (b *testbed) startPair(t *testing.T) (leader, standby *relay) {
	t.Helper()
	leader = b.start(t)
	leader.awaitLog(t, streamingLine)
	standby = b.start(t)
	standby.awaitLog(t, "standing by")
	return leader, standby
}

func (b *testbed) walsender(t *testing.T) int {
	t.Helper()
	return database.One[int](t, b.Database,
		`SELECT coalesce(active_pid, 0) FROM pg_replication_slots WHERE slot_name = $1`, b.Name)
}

// swap cuts the leader's replication connection, and suspends the leader until the standby has the slot.
func (b *testbed) swap(t *testing.T, leader *relay) {
	t.Helper()
	leader.freeze(t)
	b.Exec(t, `SELECT pg_terminate_backend($1, 30000)`, b.walsender(t))
	await.For(t, "the standby to get the slot", func() bool { return b.walsender(t) != 0 })
	if err := leader.cmd.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
}

// commitRange commits events whose bodies are numbers. Event n belongs to the aggregate n % aggregates.
func (b *testbed) commitRange(t *testing.T, from, to, aggregates int) {
	t.Helper()
	b.Exec(t, `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, payload)
		SELECT gen_random_uuid(), 'a', md5((n % $3)::text)::uuid, to_jsonb(n) FROM generate_series($1::int, $2) n`,
		from, to, aggregates)
}

// parkRange pauses the destination main, and parks the events of commitRange.
func (b *testbed) parkRange(t *testing.T, leader *relay, from, to, aggregates int) {
	t.Helper()
	leader.awaitLog(t, streamingLine)
	b.mustRun(t, "destination", "pause", "main")
	leader.awaitLog(t, `"paused":true`)
	b.commitRange(t, from, to, aggregates)
	end := database.One[string](t, b.Database, `SELECT pg_current_wal_flush_lsn()::text`)
	await.For(t, "the saved position to pass the events", func() bool {
		return database.One[bool](t, b.Database, `SELECT confirmed_lsn >= $1::pg_lsn FROM cdc_relay.slot_state`, end)
	})
}

func (r *receiver) respondAfter(latency time.Duration) {
	r.respondWith(func(http.ResponseWriter, request) { <-time.After(latency) })
}

// hold keeps requests unanswered until release is called.
func (r *receiver) hold() (release func()) {
	released, release := context.WithCancel(r.t.Context())
	r.respondWith(func(http.ResponseWriter, request) { <-released.Done() })
	return release
}

func (b *testbed) awaitMarked(t *testing.T, within time.Duration) {
	t.Helper()
	await.Within(t, within, "all rows to be marked", func() bool {
		return database.One[bool](t, b.Database, `SELECT bool_and(processed_at IS NOT NULL) FROM outbox_events`)
	})
}

func TestG2FormerLeaderSendsNothingToAChangedURL(t *testing.T) {
	t.Parallel()
	b := setupRows(t, "")
	b.Exec(t, b.register("main"))
	former, leader := b.startPair(t)
	b.commitRange(t, 0, 0, 1)
	b.awaitMarked(t, time.Minute)
	b.swap(t, former)
	b.Exec(t, `UPDATE cdc_relay.destinations SET url = url || '/new'`)
	b.parkRange(t, leader, 1, 600, 600)
	b.receiver.reset()
	b.mustRun(t, "destination", "resume", "main")
	b.awaitMarked(t, time.Minute)
	old := slices.DeleteFunc(b.receiver.requests(), func(r request) bool { return strings.HasSuffix(r.path, "/new") })
	if len(old) > 0 {
		t.Errorf("%d events went to the old URL", len(old))
	}
}

func TestG5SwapRepeatsOnlyWhatWasNotRecorded(t *testing.T) {
	t.Parallel()
	const events, aggregates = 400, 10
	b := setup(t, "")
	b.receiver.respondAfter(100 * time.Millisecond)
	former, _ := b.startPair(t)
	b.commitRange(t, 1, events, aggregates)
	b.receiver.await(2 * aggregates)
	b.swap(t, former)
	b.awaitConfirmed(t)
	b.awaitMarked(t, time.Minute)
	if repeated := len(b.receiver.requests()) - events; repeated > 8*aggregates {
		t.Errorf("%d events arrived twice, want at most a few of each aggregate", repeated)
	}
}

func TestStandbySendsNoParkedEvents(t *testing.T) {
	t.Parallel()
	b := setup(t, "    rate_limit: 20\n")
	leader, standby := b.startPair(t)
	b.parkRange(t, leader, 1, 800, 800)
	b.mustRun(t, "destination", "resume", "main")
	b.receiver.await(40)
	if n := strings.Count(standby.log.String(), `"message":"delivered"`); n > 0 {
		t.Errorf("the standby has sent %d of the first 40 events, beyond the leader's rate_limit", n)
	}
}

func fetchText(t *testing.T, url string) (status int, body string) {
	t.Helper()
	response, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(text)
}

func TestFormerLeaderForgetsHealthAndKeepsCounters(t *testing.T) {
	t.Parallel()
	address := ports.Free(t)
	admin := fmt.Sprintf("admin: { listen: %q }\n", address)
	b := setup(t, admin+"retry: { inline: { attempts: 1 } }\ncircuit_breaker: { min_rounds: 3, pause: 1h }\n")
	former := b.startAndDeliver(t, 1)
	b.replaceConfig(t, admin, "")
	b.start(t).awaitLog(t, "standing by")
	exports := func(line string) bool {
		_, metrics := fetchText(t, "http://"+address+"/metrics")
		return strings.Contains(metrics, "\ncdc_relay_"+line+"\n")
	}
	b.receiver.respondWith(func(w http.ResponseWriter, _ request) { w.WriteHeader(http.StatusBadGateway) })
	b.commitRange(t, 2, 40, 40)
	await.For(t, "the outage", func() bool { return exports(`destination_down{destination="main"} 1`) })
	b.swap(t, former)
	await.Within(t, 20*time.Second, "the former leader to be a ready standby without an outage", func() bool {
		status, _ := fetchText(t, "http://"+address+"/readyz")
		return status == http.StatusOK && exports(`destination_down{destination="main"} 0`)
	})
	for _, counter := range []string{`outcomes_total{destination="main",outcome="delivered"} 1`, "sessions_total 1"} {
		if !exports(counter) {
			t.Errorf("the former leader has lost the counter %s", counter)
		}
	}
}

func TestG14ClaimsOfAKilledLeaderEndAtOnce(t *testing.T) {
	t.Parallel()
	b := setup(t, "    timeout: 5m\n")
	leader := b.start(t)
	b.parkRange(t, leader, 1, 6, 2)
	release := b.receiver.hold()
	b.mustRun(t, "destination", "resume", "main")
	b.receiver.await(2)
	b.commitRange(t, 7, 7, 100)
	await.For(t, "the slow attempt to be parked", func() bool { return b.scheduled(t) == 7 })
	b.start(t).awaitLog(t, "standing by")
	leader.kill()
	release()
	b.awaitMarked(t, 15*time.Second)
}

func TestG5StoppingLeaderKeepsTheSlotUntilItsRequestsAreRecorded(t *testing.T) {
	t.Parallel()
	b := setup(t, "    timeout: 1m\nshutdown_timeout: 1m\n")
	b.frequentUpdates(t)
	leader, _ := b.startPair(t)
	b.parkRange(t, leader, 1, 6, 2)
	release, walsender := b.receiver.hold(), b.walsender(t)
	b.mustRun(t, "destination", "resume", "main")
	b.receiver.await(2)
	if err := leader.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	b.awaitUpdate(t, time.Second)
	if b.walsender(t) != walsender {
		t.Error("the leader has released the slot during its requests")
	}
	release()
	b.awaitMarked(t, 15*time.Second)
	if n := len(b.receiver.requests()); n != 6 {
		t.Errorf("%d requests for 6 events", n)
	}
}

func TestEventsPutInFrontOfDrainingLanesGoNext(t *testing.T) {
	t.Parallel()
	const aggregates, events = 4, 200
	for name, c := range map[string]struct {
		firstStatus int
		command     string
	}{
		"a replay": {http.StatusOK, "replay --from-checkpoint before --until {lsn}"},
		"a retry":  {http.StatusGone, "dlq retry --all"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, "")
			b.receiver.respondWith(func(w http.ResponseWriter, _ request) { w.WriteHeader(c.firstStatus) })
			leader := b.start(t)
			leader.awaitLog(t, streamingLine)
			b.mustRun(t, "checkpoint", "save", "before")
			b.commitRange(t, 1, aggregates, aggregates)
			b.awaitConfirmed(t)
			lsn := database.One[string](t, b.Database, `SELECT pg_current_wal_lsn()::text`)
			b.parkRange(t, leader, aggregates+1, events, aggregates)
			b.receiver.reset()
			b.receiver.respondAfter(500 * time.Millisecond)
			b.mustRun(t, "destination", "resume", "main")
			b.receiver.await(2 * aggregates)
			b.mustRun(t, strings.Fields(strings.ReplaceAll(c.command, "{lsn}", lsn)+" --detach")...)
			await.Within(t, 10*time.Second, "the earlier events", func() bool {
				return len(slices.DeleteFunc(bodies(b.receiver.requests()), func(body string) bool {
					n, _ := strconv.Atoi(body)
					return n > aggregates
				})) == aggregates
			})
			b.receiver.respondWith(nil)
			b.awaitMarked(t, 20*time.Second)
			if n := len(b.receiver.requests()); n != events {
				t.Errorf("%d requests for %d events", n, events)
			}
		})
	}
}

func TestStoredEventsAreSentWhileNoProcessCanStream(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := setup(t, "")
	leader, standby := b.startPair(t)
	b.parkRange(t, leader, 1, 6, 2)
	b.Exec(t, `ALTER PUBLICATION `+b.Name+` DROP TABLE outbox_events`)
	leader.kill()
	b.Exec(t, `UPDATE cdc_relay.instances SET seen_at = now() - interval '1 minute'`)
	b.mustRun(t, "destination", "resume", "main")
	b.receiver.await(6)
	if strings.Contains(standby.log.String(), streamingLine) {
		t.Error("the standby streams, although the outbox is not published")
	}
}

func TestUntilDrainedBesideALeaderDoesNotWaitForAPause(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := setupRows(t, "")
	b.Exec(t, b.register("main"))
	b.parkRange(t, b.start(t), 1, 6, 2)
	run := b.start(t, "--until-drained")
	await.Within(t, 20*time.Second, "the run to report the parked events", func() bool {
		return strings.Contains(run.log.String(), "left behind: main")
	})
}

func TestG5LeaderKeepsItsTermWhenItReconnectsForMissedRows(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := setup(t, "")
	leader, standby := b.startPair(t)
	b.awaitConfirmed(t)
	walsender := strconv.Itoa(b.walsender(t))
	b.Exec(t, `UPDATE cdc_relay.slot_state SET unpublished_at = now()`)
	b.Exec(t, `DO $$ BEGIN WHILE EXISTS (SELECT FROM pg_replication_slots WHERE active_pid = `+walsender+`)
		LOOP PERFORM pg_sleep(0.001); END LOOP; END $$`)
	leader.freeze(t)
	if await.Poll(2*time.Second, func() bool { return strings.Contains(standby.log.String(), streamingLine) }) {
		t.Fatal("the standby has taken over from a leader that connects again")
	}
	leader.kill()
	standby.awaitLog(t, streamingLine)
}

// No outcome is recorded during the round, so only the check before each request can stop it.
func TestG5InlineRetriesEndWithTheTerm(t *testing.T) {
	t.Parallel()
	b := setup(t, "parking: { enabled: false }\nretry: { inline: { attempts: 3, min_wait: 10ms, max_wait: 10ms } }\n")
	b.receiver.respondWith(func(w http.ResponseWriter, r request) {
		if r.header.Get("Cdc-Relay-Attempt") == "1" {
			<-time.After(3500 * time.Millisecond)
		}
		w.WriteHeader(http.StatusInternalServerError)
	})
	b.start(t).awaitLog(t, streamingLine)
	b.commitRange(t, 1, 1, 1)
	b.receiver.await(1)
	b.Exec(t, `UPDATE cdc_relay.slot_state SET streamer = 'another/process'`)
	if attempt := b.receiver.await(2)[1].header.Get("Cdc-Relay-Attempt"); attempt != "1" {
		t.Errorf("the second request is attempt %s of the ended term, want the first of the next", attempt)
	}
}

func TestG14ProcessesThatFailAtOnePositionLetEachOtherFinish(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := setup(t, "")
	b.receiver.respondAfter(1500 * time.Millisecond)
	b.startPair(t)
	b.commitRange(t, 1, 1, 1)
	b.Exec(t, `DROP PUBLICATION `+b.Name+`; INSERT INTO outbox_events (id, payload) VALUES (gen_random_uuid(), '2');
		CREATE PUBLICATION `+b.Name+` FOR TABLE outbox_events WITH (publish = 'insert', publish_via_partition_root)`)
	b.awaitMarked(t, 30*time.Second)
	if n := len(b.receiver.requests()); n > 12 {
		t.Errorf("%d requests for 2 events", n)
	}
}
