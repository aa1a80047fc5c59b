package stream

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// A server that shuts down waits for the stream to confirm the event in flight, which the relay can no longer record.
// PgBouncer doesn't pass on that the server has ended its idle connections.
func TestPostgresShutsDownBehindAPooler(t *testing.T) {
	t.Parallel()
	for name, limit := range map[string]string{"with a listener": "", "without": ", max_connections: 2"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, server := OwnServer(t, nil, "")
			address, stop, err := database.StartPooler(b.URL)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { stop() })
			urls := fmt.Sprintf("url: 'postgres://postgres@%s/%s?sslmode=disable', replication_url: %q", address, b.Name, b.URL)
			b.ConfigureAs(t, urls+limit, b.Destination("main", b.Receiver.URL))
			b.Environment = []string{"CDC_RELAY_TEST_TEMPO=1"} // A periodic statement would get the server's error.
			b.StartAndDeliver(t, 1)
			b.Receiver.RespondWith(func(http.ResponseWriter, Request) { <-t.Context().Done() })
			b.InsertNumbers(t, 2, 2)
			b.Receiver.Await(2)
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			if err := server.Halt(ctx, "fast"); err != nil {
				t.Fatalf("the server could not stop: %v", err)
			}
			if err := server.StartAgain(t.Context()); err != nil {
				t.Fatal(err)
			}
		})
	}
}
