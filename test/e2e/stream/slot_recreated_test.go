package stream

import (
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// TestG1SlotRecreatedByAnotherRelay lets one relay recreate the slot and die. The other one, which has streamed
// the old slot, sends the backlog.
func TestG1SlotRecreatedByAnotherRelay(t *testing.T) {
	t.Parallel()
	b, _ := OwnServer(t, map[string]string{"wal_sender_timeout": "3s"}, "")
	gate := make(chan struct{})
	release := sync.OnceFunc(func() { close(gate) })
	t.Cleanup(release)
	gated := NewToggle(0)
	b.Receiver.RespondWith(func(http.ResponseWriter, Request) {
		if gated.Load() == 1 {
			<-gate
		}
	})
	first := b.StartAndDeliver(t, 10)
	second := b.Start(t)
	second.AwaitLog(t, "standing by")
	first.Freeze(t)
	b.InsertNumbers(t, 11, 20)
	b.Receiver.Await(20)
	b.AwaitConfirmed(t)
	first.Cmd.Process.Signal(syscall.SIGCONT)
	first.AwaitLog(t, "standing by")

	first.Freeze(t)
	second.Freeze(t)
	b.DropSlot(t)
	b.InsertNumbers(t, 21, 120)
	gated.Store(1)
	second.Cmd.Process.Signal(syscall.SIGCONT)
	await.For(t, "the second relay to recreate the slot", func() bool {
		return database.One[bool](
			t, b.Database,
			`SELECT coalesce((SELECT NOT making AND backlog_rows = 100 AND finished_at IS NULL FROM cdc_relay.slot_state
				WHERE slot_name = $1), false)`,
			b.Name,
		)
	})
	second.Kill()
	gated.Store(0)
	release()
	first.Cmd.Process.Signal(syscall.SIGCONT)
	await.For(t, "all events to arrive", func() bool { return Distinct(b.Receiver.Accepted()) == 120 })
	b.AwaitConfirmed(t)
	wantAllMarked(t, b)
}

// TestG1UnfinishedSlotIsNotStreamed expects a relay to wait while the slot is being recreated, and to recreate it
// if that was interrupted.
func TestG1UnfinishedSlotIsNotStreamed(t *testing.T) {
	t.Parallel()
	b := Setup(t, "")
	relay := b.StartAndDeliver(t, 10)
	// Simulate a half-created slot, whose backlog is not listed yet.
	b.Exec(t, `SELECT pg_advisory_lock($1)`, int64(0x63646330))
	b.Exec(t, `UPDATE cdc_relay.slot_state SET making = true`)
	b.DropSlot(t)
	b.InsertNumbers(t, 11, 20)
	b.Exec(t, `SELECT pg_create_logical_replication_slot($1, 'pgoutput')`, b.Name)
	await.For(t, "the relay to wait", func() bool { return strings.Contains(relay.Log.String(), "are being created") })
	if n := len(b.Receiver.Requests()); n != 10 {
		t.Errorf("%d requests while the slot is being created", n)
	}
	b.Exec(t, `SELECT pg_advisory_unlock_all()`) // as if its creator had died
	b.Receiver.Await(20)
	b.AwaitConfirmed(t)
	WantNumbers(t, b.Receiver.Requests(), 1, 20)
}
