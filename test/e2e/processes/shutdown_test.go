package processes

import (
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// TestStopsWithoutDatabase stops the database between a delivery and its recording. The relay ends on SIGTERM, and
// the next one sends the event again.
func TestStopsWithoutDatabase(t *testing.T) {
	t.Parallel()
	b, server := OwnServer(t, nil, "shutdown_timeout: 3s\n")
	b.MustRun(t, "init")
	relay := b.Start(t)
	var halt sync.Once
	b.Receiver.RespondWith(func(http.ResponseWriter, Request) {
		halt.Do(func() {
			if err := server.Halt(t.Context(), "immediate"); err != nil {
				t.Error(err)
			}
		})
	})
	b.InsertNumbers(t, 1, 1)
	await.For(t, "the recording to fail", func() bool { return strings.Contains(relay.Log.String(), "settl") })
	relay.Stop(t)
	if err := server.StartAgain(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.Start(t)
	if got := b.Receiver.Await(2); got[0].ID() != got[1].ID() {
		t.Errorf("event %s was sent again as %s", got[0].ID(), got[1].ID())
	}
}
