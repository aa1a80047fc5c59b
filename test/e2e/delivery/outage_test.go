package delivery

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// TestOutboxRemovedFromPublicationLosesNothing drops the publication, removes the table from it, or renames the
// table, and inserts rows meanwhile. The relay reports the problem, and delivers all rows once it is fixed.
func TestOutboxRemovedFromPublicationLosesNothing(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for _, way := range []struct{ name, leave, fix, table, reason string }{
		{
			"publication dropped", `DROP PUBLICATION %s`,
			`CREATE PUBLICATION %s FOR TABLE outbox_events WITH (publish = 'insert')`, "outbox_events", "does not exist",
		},
		{
			"table taken out", `ALTER PUBLICATION %s DROP TABLE outbox_events`, `ALTER PUBLICATION %s ADD TABLE outbox_events`,
			"outbox_events", "does not contain table",
		},
		{
			"table renamed", `ALTER TABLE outbox_events RENAME TO elsewhere --%s`,
			`ALTER TABLE elsewhere RENAME TO outbox_events --%s`, "elsewhere", "does not exist",
		},
	} {
		for _, restart := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, restart %t", way.name, restart), func(t *testing.T) {
				t.Parallel()
				address := ports.Free(t)
				b := Setup(t, AdminAt(address))
				relay := b.StartAndDeliver(t, 10)
				if restart {
					relay.Stop(t)
				}
				b.Exec(t, fmt.Sprintf(way.leave, b.Name))
				b.Exec(t, `INSERT INTO `+way.table+` (id, aggregate_type, aggregate_id, payload, created_at)
					SELECT gen_random_uuid(), 'a', '11111111-1111-1111-1111-111111111111', to_jsonb(n),
					now() + n * interval '1 microsecond' FROM generate_series(11, 20) n`)
				switch {
				case !restart:
					AwaitNotReady(t, address, way.reason)
				case way.name == "publication dropped":
					// `run` creates it, as `init` does.
				default:
					if code, _, stderr := b.Run(t, "run"); code != 2 || !strings.Contains(stderr, way.reason) {
						t.Errorf("run: exit code %d: %s", code, stderr)
					}
				}
				if !restart || way.name != "publication dropped" {
					b.Exec(t, fmt.Sprintf(way.fix, b.Name))
				}
				if restart {
					b.Start(t)
				}
				b.Receiver.Await(20)
				b.InsertNumbers(t, 21, 30)
				b.Receiver.Await(30)
				b.AwaitConfirmed(t)
				WantNumbers(t, WithoutDuplicates(b.Receiver.Requests()), 1, 30)
			})
		}
	}
}

// TestG3UnrecordedDeliveriesAreNotConfirmed makes the delivery log unwritable. The slot is confirmed only when it
// is writable again.
func TestG3UnrecordedDeliveriesAreNotConfirmed(t *testing.T) {
	t.Parallel()
	b := Setup(t, "window: { events: 50 }\n")
	b.MustRun(t, "init")
	b.FrequentUpdates(t)
	relay := b.Start(t)
	await.For(t, "the relay to stream", func() bool { return strings.Contains(relay.Log.String(), "streaming") })
	b.Exec(t, `ALTER TABLE cdc_relay.deliveries RENAME TO deliveries_elsewhere`)
	b.InsertNumbers(t, 1, 200)
	await.For(t, "the error to be logged", func() bool { return strings.Contains(relay.Log.String(), "settling failed") })
	b.Receiver.Await(50)
	b.AwaitUpdate(t, 500*time.Millisecond)
	var positions []string
	for _, r := range b.Receiver.Requests() {
		position := r.Header.Get("Cdc-Relay-Lsn")
		positions = append(positions, position[:strings.LastIndex(position, "/")])
	}
	passed := database.One[int](t, b.Database, `SELECT count(*)::int FROM unnest($2::text[]) commit
		WHERE commit::pg_lsn < (SELECT confirmed_flush_lsn FROM pg_replication_slots
		WHERE slot_name = $1)`, b.Name, positions)
	if n := len(positions); n != 50 || passed > 0 {
		t.Errorf("%d requests with a window of 50; %d of them are confirmed, want none", n, passed)
	}
	b.Exec(t, `ALTER TABLE cdc_relay.deliveries_elsewhere RENAME TO deliveries`)
	b.Receiver.Await(200)
	b.AwaitConfirmed(t)
	WantNumbers(t, b.Receiver.Requests(), 1, 200)
}

// TestRecoversFromLostConnections ends the ordinary connections, then the replication connection, and then takes
// all connections of the server.
func TestRecoversFromLostConnections(t *testing.T) {
	long.Test(t)
	t.Parallel()
	address := ports.Free(t)
	b, server := OwnServer(
		t, map[string]string{"max_connections": "12", "superuser_reserved_connections": "0"},
		AdminAt(address),
	)
	b.MustRun(t, "init")
	relay := b.Start(t)
	next := 1
	arrive := func() {
		t.Helper()
		b.InsertNumbers(t, next, next+9)
		next += 10
		b.Receiver.Await(next - 1)
		b.AwaitConfirmed(t)
	}
	arrive()
	for _, kind := range []string{"client backend", "walsender"} {
		b.Exec(
			t,
			`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'cdc-relay' AND backend_type = $1`,
			kind,
		)
		arrive()
	}
	// Backends end a moment after the signal, so the relay may win a free connection and stream again, even after it has
	// reported a refusal. Both waits therefore repeat this.
	var occupied []*pgx.Conn
	takeAllConnections := func() {
		b.Exec(t, `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'cdc-relay'`)
		for {
			conn, err := pgx.Connect(t.Context(), server.URL)
			if err != nil {
				return
			}
			occupied = append(occupied, conn)
		}
	}
	// The log holds such lines back and then writes several at once, so the clock starts before the first attempt.
	attempts := func() int { return strings.Count(relay.Log.String(), "connecting again") }
	began, before := time.Now(), attempts()
	await.For(t, "the relay to be without a connection", func() bool {
		takeAllConnections()
		code, text := GetBody(AsOperator(address) + "/readyz")
		return code == http.StatusServiceUnavailable && strings.Contains(text, "too many")
	})
	refused := attempts()
	await.For(t, "three more attempts to connect", func() bool {
		takeAllConnections()
		return attempts() >= refused+3
	})
	const shortestPause = 50 * time.Millisecond
	if n, took := attempts()-before, time.Since(began); took < time.Duration(n-1)*shortestPause {
		t.Errorf("%d attempts to connect within %s, want pauses between them", n, took)
	}
	for _, conn := range occupied {
		conn.Close(context.Background())
	}
	arrive()
	WantNumbers(t, b.Receiver.Requests(), 1, next-1)
}

// A slow receiver keeps the stream within one transaction. A new slot would not cure connections that end meanwhile.
func TestFailuresWhileTheWindowIsFullAreNoDeadEnd(t *testing.T) {
	long.Test(t)
	t.Parallel()
	// A short time-out makes the relay notice a lost connection soon, though it doesn't read.
	b, _ := OwnServer(
		t, map[string]string{"wal_sender_timeout": "2s"}, "window: { events: 100 }\nparking: { enabled: false }\n",
	)
	b.MustRun(t, "init")
	gate := make(chan struct{})
	release := sync.OnceFunc(func() { close(gate) })
	t.Cleanup(release)
	b.Receiver.RespondWith(func(http.ResponseWriter, Request) { <-gate })
	relay := b.Start(t)
	b.InsertNumbers(t, 1, 400)
	b.Receiver.Await(1)
	inserted := database.One[string](t, b.Database, `SELECT pg_current_wal_flush_lsn()::text`)
	for range 3 {
		streams := strings.Count(relay.Log.String(), `"message":"streaming"`)
		await.For(t, "the stream", func() bool {
			tag, err := b.Conn.Exec(
				t.Context(), `SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = $1 AND active`,
				b.Name,
			)
			return err == nil && tag.RowsAffected() == 1
		})
		await.For(t, "the next stream", func() bool {
			return strings.Count(relay.Log.String(), `"message":"streaming"`) > streams
		})
		await.For(t, "the transaction to be sent to the relay", func() bool {
			return database.One[bool](t, b.Database, `SELECT coalesce(bool_or(sent_lsn >= $2::pg_lsn), false)
				FROM pg_stat_replication JOIN pg_replication_slots ON active_pid = pid WHERE slot_name = $1`, b.Name, inserted)
		})
	}
	if strings.Contains(relay.Log.String(), "--new-slot") {
		t.Error("the log advises a new slot")
	}
	release()
	b.Receiver.Await(400)
	b.AwaitConfirmed(t)
	WantNumbers(t, b.Receiver.Requests(), 1, 400)
}
