package stream

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// TestG11RowOutsideThePublicationIsSent removes the outbox from the publication for a moment, while the relay streams.
func TestG11RowOutsideThePublicationIsSent(t *testing.T) {
	t.Parallel()
	address := ports.Free(t)
	b := Setup(t, fmt.Sprintf("admin: { listen: %q }\n", address))
	b.MustRun(t, "init")
	b.Start(t)
	b.InsertNumbers(t, 1, 1)
	b.Receiver.Await(1)
	b.Exec(t, fmt.Sprintf(`BEGIN; ALTER PUBLICATION %s DROP TABLE outbox_events;
		INSERT INTO outbox_events (id, payload) VALUES (gen_random_uuid(), '2');
		ALTER PUBLICATION %[1]s ADD TABLE outbox_events; COMMIT`, b.Name))
	b.Receiver.Await(2)
	b.InsertNumbers(t, 3, 3)
	b.Receiver.Await(3)
	b.AwaitConfirmed(t)
	WantNumbers(t, b.Receiver.Requests(), 1, 3)
	if _, metrics := GetBody("http://" + address + "/metrics"); !strings.Contains(metrics, "cdc_relay_late_rows_total 1") {
		t.Error("the row is not counted as late")
	}
}

// TestG11RestoredServerIsNoticed puts back a cold copy of the data directory, with the slot, while the relay runs. The
// server's WAL then ends before the position that the relay has in memory.
func TestG11RestoredServerIsNoticed(t *testing.T) {
	t.Parallel()
	b, server := OwnServer(t, nil, "")
	b.MustRun(t, "init")
	b.Start(t)
	copied := t.TempDir() + "/data"
	whileHalted := func(script string) {
		t.Helper()
		if err := server.Halt(t.Context(), "fast"); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command("sh", "-c", script).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
		if err := server.StartAgain(t.Context()); err != nil {
			t.Fatal(err)
		}
		b.Conn.Close(context.Background())
		b.Reconnect(t)
	}
	data := database.One[string](t, b.Database, `SHOW data_directory`)
	b.InsertNumbers(t, 1, 1)
	b.AwaitConfirmed(t)
	whileHalted("cp -a " + data + " " + copied)
	b.Exec(t, `CREATE TABLE ballast AS SELECT generate_series(1, 100000)`)
	b.InsertNumbers(t, 2, 2)
	b.AwaitConfirmed(t)
	whileHalted("rm -r " + data + " && cp -a " + copied + " " + data)
	b.InsertNumbers(t, 3, 5)
	b.Receiver.Await(5)
	b.AwaitConfirmed(t)
	WantNumbers(t, b.Receiver.Requests(), 1, 5)
}

// TestG11SlowStartKeepsTheConnection blocks the queries before the first event, and those of the backlog, for longer
// than wal_sender_timeout.
func TestG11SlowStartKeepsTheConnection(t *testing.T) {
	t.Parallel()
	for _, table := range []string{"dead_letters", "backlog"} {
		t.Run(table, func(t *testing.T) {
			t.Parallel()
			b := Setup(t, "")
			b.FrequentUpdates(t)
			b.Exec(t, fmt.Sprintf(OutboxOf, "processed_at timestamp"))
			b.InsertNumbers(t, 1, 3)
			b.MustRun(t, "init")
			locker := b.Connect(t)
			if _, err := locker.Exec(t.Context(), `BEGIN; LOCK cdc_relay.`+table); err != nil {
				t.Fatal(err)
			}
			relay := b.Start(t)
			if table == "backlog" {
				b.AwaitUpdate(t, 5*time.Second)
			} else { // the reconciler reads the table before the stream begins, so there are no updates yet
				await.For(t, "a wait of 5 s for the lock", func() bool {
					return database.One[bool](t, b.Database, `SELECT EXISTS (SELECT FROM pg_stat_activity
						WHERE datname = $1 AND wait_event_type = 'Lock' AND query_start < now() - interval '5s')`, b.Name)
				})
			}
			if _, err := locker.Exec(t.Context(), `ROLLBACK`); err != nil {
				t.Fatal(err)
			}
			b.Receiver.Await(3)
			b.AwaitConfirmed(t)
			if strings.Contains(relay.Log.String(), "connection lost") {
				t.Error("the server has ended the connection")
			}
		})
	}
}
