package e2e

import (
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/brokers"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

func TestSIGHUPLeavesInboxWorkerRunning(t *testing.T) {
	t.Parallel()
	q := brokers.StartAmazon("%s/123456789012/wake", 100_000)
	defer q.Stop()
	b := inboxSetup(t, queueProcessing("sqs", q, "1h"), "")
	b.environment = environmentOf(q)
	b.recordEffects(t)
	worker := b.startCommand(t, "inbox", "work")
	worker.awaitLog(t, "working on inbound events")
	worker.cmd.Process.Signal(syscall.SIGHUP)
	worker.awaitLog(t, "restart the process")
	worker.stop(t)
}

func TestSIGHUPReloadsUntilDrained(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	b.mustRun(t, "init")
	b.Exec(t, someRows, 1)
	b.receiver.respondWith(func(http.ResponseWriter, request) { <-t.Context().Done() })
	r := b.start(t, "--until-drained")
	r.awaitLog(t, "starting")
	r.cmd.Process.Signal(syscall.SIGHUP)
	r.awaitLog(t, "config reloaded")
}

func TestSIGHUPWhileAllDatabasesWaitToRetry(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := &testbed{config: t.TempDir()}
	text := `{ database: { url: "postgres://postgres@` + ports.Free(t) + `/shop" },
  destinations_table: { enabled: true } }`
	if err := os.WriteFile(filepath.Join(b.config, "away.yaml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	r := b.start(t)
	r.awaitLog(t, "this database failed")
	r.cmd.Process.Signal(syscall.SIGHUP)
	r.stop(t)
}
