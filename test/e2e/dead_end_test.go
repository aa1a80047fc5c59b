package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/postgres/temppostgres"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// awaitStatus waits until the output of status has all parts, and returns it.
func (b *testbed) awaitStatus(t *testing.T, parts ...string) (output string) {
	t.Helper()
	defer func() {
		if t.Failed() {
			t.Logf("the last status:\n%s", output)
		}
	}()
	await.For(t, fmt.Sprintf("%q in the status", parts), func() bool {
		output = b.mustRun(t, "status")
		for _, part := range parts {
			if !strings.Contains(output, part) {
				return false
			}
		}
		return true
	})
	return output
}

// finishWALFile commits numbers in a WAL file of their own, which only the slot needs afterwards. It returns the path.
func (b *testbed) finishWALFile(t *testing.T, server *temppostgres.Server, from, to int) string {
	t.Helper()
	b.Exec(t, `SELECT pg_switch_wal()`)
	b.insertNumbers(t, from, to)
	name := database.One[string](t, b.Database, `SELECT pg_walfile_name(pg_switch_wal())`)
	b.Exec(t, `CHECKPOINT`)
	return filepath.Join(server.Data(), "pg_wal", name)
}

// slotsCreatedAt returns a text that changes when a slot is replaced whose name is like a pattern.
func (b *testbed) slotsCreatedAt(t *testing.T, pattern string) string {
	t.Helper()
	return database.One[string](t, b.Database,
		`SELECT array_agg(made_at ORDER BY slot_name)::text FROM cdc_relay.slot_state WHERE slot_name LIKE $1`, pattern)
}

func TestG1SlotWithoutItsWALIsLost(t *testing.T) {
	t.Parallel()
	b, server := ownServer(t, nil, "")
	b.startAndDeliver(t, 5).stop(t)
	b.finishWALFile(t, server, 6, 10)
	current := database.One[string](t, b.Database, `SELECT pg_walfile_name(pg_current_wal_lsn())`)
	clean := server.Command(t.Context(), "pg_archivecleanup", filepath.Join(server.Data(), "pg_wal"), current)
	if out, err := clean.CombinedOutput(); err != nil {
		t.Fatalf("pg_archivecleanup: %v: %s", err, out)
	}
	b.start(t)
	b.start(t)
	b.receiver.await(10)
	b.insertNumbers(t, 11, 15)
	b.awaitConfirmed(t)
	wantNumbers(t, b.receiver.requests(), 1, 15)
}

func TestSlotThatMustNotBeReplacedWorksAgainWithItsWAL(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b, server := ownServer(t, nil, "")
	b.configureSlot(t, "", "fail")
	b.startAndDeliver(t, 5).stop(t)
	file := b.finishWALFile(t, server, 6, 10)
	b.Exec(t, `DELETE FROM outbox_events`)
	if err := os.Rename(file, file+".archived"); err != nil {
		t.Fatal(err)
	}
	relay := b.start(t)
	relay.awaitLog(t, "is lost")
	<-relay.done
	if err := os.Rename(file+".archived", file); err != nil {
		t.Fatal(err)
	}
	b.start(t)
	wantNumbers(t, b.receiver.await(10), 1, 10)
}

// TestNewSlotLeadsOutOfADeadEnd damages the WAL, which the relay has no special rule for. The connections of two
// processes fail in turn, outside any transaction.
func TestNewSlotLeadsOutOfADeadEnd(t *testing.T) {
	t.Parallel()
	b, server := ownServer(t, nil, tableAndMessages)
	b.asRole(t, b.destination("main", b.receiver.URL)+tableAndMessages)
	b.startAndDeliver(t, 5).stop(t)
	created := b.slotsCreatedAt(t, "%")
	writeFile(t, b.finishWALFile(t, server, 6, 10), strings.Repeat("x", 1<<20))
	b.start(t)
	b.start(t)
	b.awaitStatus(t, "invalid magic number", "cdc-relay init --new-slot")
	b.wantExit(t, "status --check", 1)
	b.wantExit(t, "doctor", 2, "invalid magic number", "init --new-slot")
	b.wantExit(t, "init --new-slot", 2, "public.outbox_events", "without a table are lost", "--yes")
	if b.slotsCreatedAt(t, "%") != created {
		t.Fatal("the slot was replaced without --yes")
	}
	b.mustRun(t, "init", "--new-slot", "--yes")
	b.insertNumbers(t, 11, 15)
	b.awaitConfirmed(t)
	wantNumbers(t, b.receiver.requests(), 1, 15)
	b.awaitStatus(t, "Everything is all right")
}

// TestNewSlotWhileEventsFlow expects both processes to go on, although slot.on_lost is fail.
func TestNewSlotWhileEventsFlow(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	b.configureSlot(t, "", "fail")
	b.mustRun(t, "init")
	first, second := b.start(t), b.start(t)
	writer := newWriter(t, b, 20)
	stop := sync.OnceFunc(writer.start())
	defer stop()
	for range 3 {
		b.receiver.await(len(b.receiver.requests()) + 50)
		b.mustRun(t, "init", "--new-slot", "--yes")
	}
	stop()
	b.awaitConfirmed(t)
	verifyHistory(t, writer.committed(), b.receiver.requests())
	b.wantAllMarked(t)
	first.stop(t)
	second.stop(t)
}

func TestNewSlotOfOneShardKeepsTheOthers(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := sharded(t, 2, "")
	b.start(t)
	await.For(t, "both slots to be streamed", func() bool { return b.activeSlots(t) == 2 })
	kept, replaced := b.slotsCreatedAt(t, `%\_0`), b.slotsCreatedAt(t, `%\_1`)
	b.wantExit(t, "init --new-slot --shard 2 --yes", 2, "no shard 2")
	b.mustRun(t, "init", "--new-slot", "--shard", "1", "--yes")
	if b.slotsCreatedAt(t, `%\_0`) != kept || b.slotsCreatedAt(t, `%\_1`) == replaced {
		t.Error("want a new slot for shard 1, and the old one for shard 0")
	}
	committed := write(t, b, 100, 20)
	b.awaitAllConfirmed(t)
	verifyHistory(t, committed, b.receiver.requests())
}

// TestSlotWithTwoPhase streams a slot that sends the rows of prepared transactions before their commit.
func TestSlotWithTwoPhase(t *testing.T) {
	t.Parallel()
	b, _ := ownServer(t, map[string]string{"max_prepared_transactions": "2"}, "")
	b.mustRun(t, "init")
	b.dropSlot(t)
	b.Exec(t, `SELECT pg_create_logical_replication_slot($1, 'pgoutput', false, true)`, b.Name)
	b.wantExit(t, "doctor", 2, "two_phase", "init --new-slot")
	b.wantExit(t, "init", 0, "two_phase", "init --new-slot")
	b.Exec(t, `CREATE TABLE other (n int)`)
	b.start(t).awaitLog(t, `"message":"streaming"`)
	for _, end := range []string{"COMMIT", "ROLLBACK"} {
		b.Exec(t, `BEGIN; INSERT INTO other VALUES (1); PREPARE TRANSACTION 'p'`)
		b.Exec(t, end+` PREPARED 'p'`)
	}
	b.insertNumbers(t, 1, 1)
	b.receiver.await(1)
	for _, end := range []string{"ROLLBACK", "COMMIT"} {
		b.Exec(t, `BEGIN`)
		b.insertNumbers(t, 2, 2)
		b.Exec(t, `PREPARE TRANSACTION 'p'`)
		b.awaitStatus(t, "two_phase", "cdc-relay init --new-slot")
		b.Exec(t, end+` PREPARED 'p'`)
	}
	b.mustRun(t, "init", "--new-slot", "--yes")
	b.awaitConfirmed(t)
	wantNumbers(t, b.receiver.requests(), 1, 2)
}
