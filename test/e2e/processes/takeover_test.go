package processes

import (
	"context"
	"fmt"
	"net/url"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/postgres/temppostgres"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// withEachLayout runs a test with one slot, and with shards.
func withEachLayout(t *testing.T, test func(t *testing.T, shards int)) {
	for _, shards := range []int{1, 4} {
		t.Run(fmt.Sprint(shards, " slots"), func(t *testing.T) {
			t.Parallel()
			test(t, shards)
		})
	}
}

// startTwo starts two processes, and waits until each has its slots. The first has the given database.url.
func startTwo(t *testing.T, b *Testbed, shards int, firstURL string) (first, second *Relay) {
	t.Helper()
	b.ReplaceConfig(t, "publication:", fmt.Sprintf("shards: %d, publication:", shards))
	own := *b
	own.Environment = []string{
		"PROCESS=first", "CDC_RELAY_DATABASE_URL=" + firstURL, "CDC_RELAY_DATABASE_REPLICATION_URL=" + b.URL,
	}
	b.Environment = []string{"PROCESS=other"}
	first = own.Start(t)
	first.AwaitLog(t, StreamingLine)
	second = b.Start(t)
	b.AwaitTrue(t, `SELECT count(*) = 2 FROM cdc_relay.instances
		WHERE state IN ('streaming', 'standby') AND ($1 = 1 OR jsonb_array_length(live -> 'shards') = $1 / 2)`, shards)
	return first, second
}

func terms(t *testing.T, b *Testbed) string {
	t.Helper()
	return database.One[string](t, b.Database,
		`SELECT string_agg(split_part(streamer, '/', 1), ' ' ORDER BY slot_name) FROM cdc_relay.slot_state`)
}

// awaitTakeover commits events for all slots, and requires that they arrive within a time.
func awaitTakeover(t *testing.T, b *Testbed, within time.Duration) {
	t.Helper()
	began := time.Now()
	b.Receiver.Reset()
	b.CommitRange(t, 1, 20, 20)
	await.Within(t, within, "the other process to deliver", func() bool { return Distinct(b.Receiver.Accepted()) == 20 })
	t.Logf("the other process has delivered after %s", time.Since(began).Round(10*time.Millisecond))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// outage begins a fault that all processes share, and returns the function that ends it.
type outage func(*testing.T, *Testbed, *temppostgres.Server) (end func())

func haltServer(t *testing.T, b *Testbed, server *temppostgres.Server) (end func()) {
	must(t, server.Halt(t.Context(), "fast"))
	return func() {
		must(t, server.StartAgain(t.Context()))
		b.Reconnect(t)
	}
}

func pauseServer(t *testing.T, _ *Testbed, server *temppostgres.Server) (end func()) {
	resume, err := database.Pause(server)
	must(t, err)
	return resume
}

func lockTables(t *testing.T, b *Testbed, _ *temppostgres.Server) (end func()) {
	b.Exec(t, `BEGIN; LOCK cdc_relay.instances, cdc_relay.shard_holders, outbox_events`)
	return func() { b.Exec(t, `COMMIT`) }
}

func missSynchronousStandby(t *testing.T, b *Testbed, _ *temppostgres.Server) (end func()) {
	require := func(name string) {
		b.Exec(t, `ALTER SYSTEM SET synchronous_standby_names = '`+name+`'`)
		b.Exec(t, `SELECT pg_reload_conf()`)
	}
	require("missing")
	return func() { require("") }
}

// wantSameLeaders lets a fault meet two processes that are delivering.
func wantSameLeaders(t *testing.T, shards int, begin outage, length time.Duration) {
	const events = 400
	b, server := OwnServer(t, nil, "")
	b.Receiver.RespondAfter(100 * time.Millisecond)
	first, _ := startTwo(t, b, shards, b.URL)
	before := terms(t, b)
	b.CommitRange(t, 1, events, 20)
	b.Receiver.Await(20)
	end := begin(t, b, server)
	<-time.After(length)
	first.Freeze(t) // The other process is back first.
	end()
	hasChanged := await.Poll(2500*time.Millisecond, func() bool { return terms(t, b) != before })
	first.Continue(t)
	b.CommitRange(t, events+1, events+20, 20)
	awaitMarked(t, b, time.Minute)
	hasChanged = hasChanged || terms(t, b) != before
	if repeated := len(b.Receiver.Requests()) - events - 20; hasChanged || repeated > 0 {
		t.Fatalf("%d events were repeated; a leader has changed: %t", repeated, hasChanged)
	}
	first.Kill()
	awaitTakeover(t, b, 30*time.Second)
}

func TestG5RestartOfPostgresKeepsTheLeader(t *testing.T) {
	t.Parallel()
	wantSameLeaders(t, 1, haltServer, 0)
}

// Each outage outlasts wal_sender_timeout, the heartbeats, and the patience with silent connections.
func TestG5LongOutagesKeepTheLeaders(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for name, begin := range map[string]outage{
		"restart": haltServer, "pause": pauseServer, "lock": lockTables, "synchronous standby": missSynchronousStandby,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withEachLayout(t, func(t *testing.T, shards int) { wantSameLeaders(t, shards, begin, 35*time.Second) })
		})
	}
}

// For the server, a frozen process is worse than a vanished host: its kernel still answers keepalives.
func TestG14StandbyReplacesASilentLeader(t *testing.T) {
	t.Parallel()
	b := Setup(t, "")
	b.Exec(t, `ALTER DATABASE `+b.Name+` SET wal_sender_timeout = 0`)
	leader, _ := startPair(t, b)
	leader.Freeze(t)
	awaitTakeover(t, b, 45*time.Second)
}

// The claim of a parked event holds the term until the server has sent the payload. The server's limit for idle
// transactions doesn't apply meanwhile.
func TestG14StandbyReplacesALeaderThatStopsReading(t *testing.T) {
	t.Parallel()
	for name, urlOf := range map[string]func(*Testbed, *testing.T) string{
		"direct":          func(b *Testbed, _ *testing.T) string { return b.URL },
		"behind a pooler": func(b *Testbed, t *testing.T) string { return b.Pooled(t) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := Setup(t, ParkForAnHour)
			b.Environment = []string{"CDC_RELAY_DATABASE_URL=" + urlOf(b, t), "CDC_RELAY_DATABASE_REPLICATION_URL=" + b.URL}
			repaired := b.RejectUntil()
			leader, _ := startPair(t, b)
			const moreThanSocketsHold = 16 << 20
			b.Insert(t, "large", `"parked`+strings.Repeat("x", moreThanSocketsHold)+`"`)
			b.AwaitTrue(t, `SELECT count(*) = 1 FROM cdc_relay.dead_letters WHERE state = 'SCHEDULED'`)
			b.AwaitConfirmed(t)
			repaired.Store(true)

			const waitsFor = `SELECT count(*) > 0 FROM pg_stat_activity WHERE datname = current_database() AND wait_event = $1`
			b.Exec(t, `CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql
					AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NEW; END';
				CREATE TRIGGER hold BEFORE INSERT ON cdc_relay.claims FOR EACH ROW EXECUTE FUNCTION hold();
				SELECT pg_advisory_lock(1);
				UPDATE cdc_relay.dead_letters SET next_attempt_at = now()`)
			b.AwaitTrue(t, waitsFor, "advisory")
			leader.Freeze(t)
			b.Exec(t, `SELECT pg_advisory_unlock(1)`)
			b.AwaitTrue(t, waitsFor, "ClientWrite")

			await.Within(t, 45*time.Second, "the standby to deliver", func() bool { return len(b.Receiver.Accepted()) == 1 })
		})
	}
}

// startPooler returns the testbed's URL behind a PgBouncer of its own.
func startPooler(t *testing.T, b *Testbed) (pooled string, stop func() error) {
	address, stop, err := database.StartPooler(b.URL)
	must(t, err)
	stop = sync.OnceValue(stop)
	t.Cleanup(func() { must(t, stop()) })
	u, err := url.Parse(b.URL)
	must(t, err)
	u.Host = address
	return u.String(), stop
}

func TestG14LeaderWithoutItsPoolerYields(t *testing.T) {
	t.Parallel()
	wantTakeoverWithoutPooler(t, 1)
}

func TestG14ShardsLeaveAProcessWithoutItsPooler(t *testing.T) {
	long.Test(t)
	t.Parallel()
	wantTakeoverWithoutPooler(t, 4)
}

func wantTakeoverWithoutPooler(t *testing.T, shards int) {
	b := Setup(t, "")
	pooled, stopPooler := startPooler(t, b)
	startTwo(t, b, shards, pooled)
	must(t, stopPooler())
	awaitTakeover(t, b, 45*time.Second)
}

func TestG5LeaderKeepsItsStreamWithoutASharedPooler(t *testing.T) {
	t.Parallel()
	b := Setup(t, "")
	pooled, stopPooler := startPooler(t, b)
	b.Environment = []string{"CDC_RELAY_DATABASE_URL=" + pooled, "CDC_RELAY_DATABASE_REPLICATION_URL=" + b.URL}
	leader, _ := startPair(t, b)
	walsender := b.Walsender(t)
	must(t, stopPooler())
	leader.AwaitLog(t, "could not save the state")
	b.AwaitUpdate(t, 3*time.Second)
	if b.Walsender(t) != walsender {
		t.Error("the leader has closed its stream")
	}
}

func TestG5StartingProcessRespectsALeaderThatReconnects(t *testing.T) {
	t.Parallel()
	b := Setup(t, "")
	leader := b.StartAndDeliver(t, 1)
	before := terms(t, b)
	await.For(t, "the leader to be suspended between two connections", func() bool {
		leader.Continue(t)
		b.AwaitTrue(t, `SELECT unpublished_at IS NULL FROM cdc_relay.slot_state`)
		freezeAtReconnect(t, b, leader)
		return b.Walsender(t) == 0
	})
	// A start can take longer than the reservation on a busy machine.
	b.Exec(t, `UPDATE cdc_relay.slot_state SET reserved_until = reserved_until + '1 minute'`)
	second := b.Start(t)
	await.For(t, "the second process to stand by or lead", func() bool {
		return strings.Contains(second.Log.String(), "standing by") || terms(t, b) != before
	})
	leader.Continue(t)
	b.InsertNumbers(t, 2, 2)
	b.Receiver.Await(2)
	if terms(t, b) != before {
		t.Error("the second process has taken over")
	}
}

func TestG15ForeignReaderOfTheSlotIsReported(t *testing.T) {
	t.Parallel()
	alerts := NewReceiver(t)
	b := Setup(t, LastingAlertsTo(alerts, "1h"))
	b.MustRun(t, "init")
	reading, stopReading := context.WithCancel(t.Context())
	defer stopReading()
	reader := exec.CommandContext(reading, "pg_recvlogical", "--dbname", b.URL, "--slot", b.Name, "--start", "--file", "-",
		"--option", "proto_version=1", "--option", "publication_names="+b.Name)
	must(t, reader.Start())
	await.For(t, "the reader to get the slot", func() bool { return b.Walsender(t) != 0 })
	b.Start(t).AwaitLog(t, "standing by")
	const finding = "is in use, but no relay streams it"
	b.AwaitStatus(t, finding)
	b.WantExit(t, "doctor", 2, finding)
	opened := "opened foreign-readers/" + b.Name
	AwaitAlertChanges(t, alerts, opened)
	stopReading()
	_ = reader.Wait() // It was killed.
	b.AwaitStatus(t, "Everything is all right")
	await.For(t, "the end of the alert", func() bool {
		return strings.Contains(fmt.Sprint(AlertChanges(alerts)), "resolved foreign-readers/")
	})
}
