package processes

import (
	"fmt"
	"net/http"
	"testing"

	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

func TestStartWaitsForTheDatabase(t *testing.T) {
	t.Parallel()
	address := ports.Free(t)
	b, server := OwnServer(t, nil, fmt.Sprintf("admin: { listen: %q }\n", address))
	b.Environment = []string{"CDC_RELAY_TEST_TEMPO=1"}
	b.MustRun(t, "init")
	b.InsertNumbers(t, 1, 1)
	if err := server.Halt(t.Context(), "fast"); err != nil {
		t.Fatal(err)
	}
	stopped := b.Start(t)
	AwaitNotReady(t, address, "connection refused")
	stopped.Stop(t)

	b.Start(t)
	AwaitNotReady(t, address, "connection refused")
	if code, _ := GetBody("http://" + address + "/healthz"); code != http.StatusOK {
		t.Errorf("/healthz answers %d while the process waits", code)
	}
	if err := server.StartAgain(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.Receiver.Await(1)
}

func TestStartGivesUpOnTheDatabase(t *testing.T) {
	t.Parallel()
	b := &Testbed{Environment: []string{"CDC_RELAY_TEST_TEMPO=60"}, Config: t.TempDir() + "/cdc-relay.yaml"}
	WriteFile(t, b.Config, "database: { url: 'postgres://relay@"+ports.Free(t)+"/app' }"+
		b.Destination("main", NewReceiver(t).URL))
	b.WantExit(t, "run", 1, "waiting for the database", "connection refused")
}
