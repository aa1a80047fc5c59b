package main

import (
	"context"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/kit"
)

// lock locks a table until the test ends, as a migration does.
func (s *shell) lock(t *testing.T, table string) {
	t.Helper()
	if _, err := s.Connect(t).Exec(t.Context(), `BEGIN; LOCK `+table); err != nil {
		t.Fatal(err)
	}
}

// start runs a command line in the background, and returns its exit code. A command that hangs gets the code 1.
func (s *shell) start(t *testing.T, line string, errs io.Writer) <-chan int {
	code := make(chan int, 1)
	go func() {
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		code <- execute(ctx, append(strings.Fields(line), "--config", s.config), io.Discard, errs)
	}()
	return code
}

func TestLockedTableHoldsUpNoAnswerThatDoesntNeedIt(t *testing.T) {
	t.Parallel()
	for table, lines := range map[string][]string{
		"outbox_events": {
			"dlq show 1", "dlq list --aggregate-id 1", "dlq causes", "dlq retry 1 --detach", "dlq retry --all --dry-run",
			"dlq discard 2", "destination list", "destination show one", "replay list", "inbox list", "status",
		},
		"webhook_inbox": {"erase --tenant acme"},
	} {
		t.Run(table, func(t *testing.T) {
			t.Parallel()
			s := openShop(t)
			s.park(t, s.order(t, "acme", "1"), "one", "DEAD")
			s.park(t, s.order(t, "acme", "2"), "one", "DEAD")
			s.lock(t, table)
			codes := make(map[string]<-chan int)
			for _, line := range lines {
				codes[line] = s.start(t, line, t.Output())
			}
			for line, code := range codes {
				if got := <-code; got != exitDone {
					t.Errorf("%s: exit code %d", line, got)
				}
			}
		})
	}
}

func TestWaitOutlastsAnOutageOfPostgres(t *testing.T) {
	t.Parallel()
	for line, c := range map[string]struct{ table, finish string }{
		"dlq retry --all --wait 60s": {
			// The retry may still be scheduling, which is no wait. Only its progress reads this table.
			"destination_health", `UPDATE cdc_relay.dead_letters SET state = 'DELIVERED'`,
		},
		"replay --since 1h --wait 60s": {
			"replays", `UPDATE cdc_relay.replays SET state = 'DONE', delivered = total, started_at = now(), ended_at = now()`,
		},
	} {
		t.Run(c.table, func(t *testing.T) {
			t.Parallel()
			s := openShop(t)
			id := s.order(t, "acme", "1")
			s.park(t, id, "one", "DEAD")
			s.deliver(t, id, "two")
			var isWaiting atomic.Bool
			code := s.start(t, line, kit.Lines(func(line string) {
				if strings.Contains(line, "no relay is running") {
					isWaiting.Store(true)
				}
			}))
			await.For(t, "the wait", isWaiting.Load)
			// The lock makes sure that the connection ends during a statement.
			s.Exec(t, `BEGIN; LOCK cdc_relay.`+c.table)
			await.For(t, "a read of the progress", func() bool {
				return database.One[bool](t, s.Database, `SELECT count(pg_terminate_backend(pid)) > 0 FROM pg_locks
					WHERE NOT granted`)
			})
			s.Exec(t, c.finish+`; COMMIT`)
			if got := <-code; got != exitDone {
				t.Errorf("exit code %d", got)
			}
		})
	}
}

func TestStrictWaitFailsForATypeThatTheCatalogLacks(t *testing.T) {
	t.Parallel()
	s := open(t)
	s.enable(t, "event_types: [ { name: order.paid } ]\n")
	for eventType, code := range map[string]int{"order.paid": exitDone, "order.piad": exitMismatch} {
		id := s.Insert(t, eventType, 1, "a")[0]
		s.deliver(t, id, "one")
		s.deliver(t, id, "two")
		s.says(t, "event wait "+id, exitDone)
		s.says(t, "event wait --strict "+id, code)
	}
}
