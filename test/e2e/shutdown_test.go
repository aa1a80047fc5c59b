package e2e

import (
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
)

// TestStopsWithoutDatabase stops the database between a delivery and its recording. The relay ends on SIGTERM, and
// the next one sends the event again.
func TestStopsWithoutDatabase(t *testing.T) {
	t.Parallel()
	b, server := ownServer(t, nil, "shutdown_timeout: 3s\n")
	b.mustRun(t, "init")
	relay := b.start(t)
	var halt sync.Once
	b.receiver.respondWith(func(http.ResponseWriter, request) {
		halt.Do(func() {
			if err := server.Halt(t.Context(), "immediate"); err != nil {
				t.Error(err)
			}
		})
	})
	b.insertNumbers(t, 1, 1)
	await.For(t, "the recording to fail", func() bool { return strings.Contains(relay.log.String(), "settl") })
	relay.stop(t)
	if err := server.StartAgain(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.start(t)
	if got := b.receiver.await(2); got[0].id() != got[1].id() {
		t.Errorf("event %s was sent again as %s", got[0].id(), got[1].id())
	}
}
