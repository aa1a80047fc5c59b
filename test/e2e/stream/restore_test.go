package stream

import (
	"net/http"
	"slices"
	"syscall"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// TestOutcomeThatOutlivesItsServer answers a request only after Postgres has started again.
func TestOutcomeThatOutlivesItsServer(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ meanwhile, want []string }{
		"a restart": {want: []string{"1"}},
		"a restore after which the id is used again": {
			meanwhile: []string{
				`SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots`,
				`WITH old AS (DELETE FROM outbox_events RETURNING id)
					INSERT INTO outbox_events (id, payload) SELECT id, '2' FROM old`,
			},
			want: []string{"1", "2"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, server := OwnServer(t, nil, "")
			answer := make(chan struct{})
			b.Receiver.RespondWith(func(http.ResponseWriter, Request) {
				select {
				case <-answer:
				case <-t.Context().Done():
				}
			})
			b.Exec(t, SerialOutbox)
			b.MustRun(t, "init")
			relay := b.Start(t)
			b.CommitNumber(t, "x", 1)
			await.For(t, "the request", func() bool { return len(b.Receiver.Requests()) == 1 })

			relay.Freeze(t)
			if err := server.Halt(t.Context(), "immediate"); err != nil {
				t.Fatal(err)
			}
			await.For(t, "the server to start again", func() bool { return server.StartAgain(t.Context()) == nil })
			b.Reconnect(t)
			for _, statement := range c.meanwhile {
				b.Exec(t, statement)
			}
			close(answer)
			if err := relay.Cmd.Process.Signal(syscall.SIGCONT); err != nil {
				t.Fatal(err)
			}

			await.For(t, "the mark", func() bool {
				return database.One[bool](t, b.Database, `SELECT processed_at IS NOT NULL FROM outbox_events`)
			})
			var got []string
			for _, r := range b.Receiver.Requests() {
				got = append(got, r.Body)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("the row is marked after the requests %q, want %q", got, c.want)
			}
		})
	}
}
