package stream

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// TestStatusNamesTheTransactionThatCostsTheSlot leaves a transaction of another role open in another database. It first
// uses up max_slot_wal_keep_size, and then blocks the new slot.
func TestStatusNamesTheTransactionThatCostsTheSlot(t *testing.T) {
	t.Parallel()
	address := ports.Free(t)
	b, server := OwnServer(t, map[string]string{"max_slot_wal_keep_size": "128MB"}, "")
	b.AsRole(t, b.Destination("main", b.Receiver.URL)+fmt.Sprintf("admin: { listen: %q }\n", address))
	b.StartAndDeliver(t, 1)
	neighbour := database.On(t, server.URL)
	neighbour.Exec(t, `BEGIN; CREATE TABLE forgotten ()`)
	terminate := fmt.Sprintf("pg_terminate_backend(%d)", neighbour.Conn.PgConn().PID())
	fillWALFiles := func(n int) {
		for range n {
			b.Exec(t, `SELECT pg_logical_emit_message(true, 'other', ''), pg_switch_wal()`)
		}
		b.AwaitConfirmed(t)
	}
	b.AwaitStatus(t, "Everything is all right")

	fillWALFiles(6)
	b.WantExit(t, "status --check", 0, "max_slot_wal_keep_size", terminate)
	b.WantExit(t, "status --check=warning", 1)
	fillWALFiles(2)
	b.WantExit(t, "status --check", 1, "max_slot_wal_keep_size", terminate)
	b.WantExit(t, "doctor", 2, terminate)
	if _, metrics := GetBody("http://" + address + "/metrics"); !strings.Contains(metrics, "_slot_wal_limit_ratio 0.") {
		t.Error("no metric has the share of the limit")
	}

	fillWALFiles(2)
	b.Exec(t, `CHECKPOINT`)
	b.InsertNumbers(t, 2, 2)
	await.For(t, "the new slot to wait", func() bool {
		return database.One[bool](t, b.Database,
			`SELECT EXISTS (SELECT FROM pg_replication_slots WHERE confirmed_flush_lsn IS NULL)`)
	})
	out := b.WantExit(t, "status --check", 1, "being created", terminate)
	if strings.Contains(out, b.Name+", streaming") || strings.Contains(out, "0 bytes behind") {
		t.Errorf("status shows a slot that doesn't exist yet as streaming:\n%s", out)
	}
	b.Exec(t, `SELECT `+terminate)
	WantNumbers(t, b.Receiver.Await(2), 1, 2)
	b.AwaitStatus(t, "Everything is all right")
}
