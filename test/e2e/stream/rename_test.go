package stream

import (
	"net/http"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// Two events are parked when their outbox gets another name. A third must not overtake them, and all rows are marked.
func TestG4RenamedOutboxKeepsOrderAndMarks(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const (
		unnamed  = "outbox: { table: outbox_events }\n"
		named    = "outboxes: [ { name: orders, table: outbox_events } ]\n"
		renamed  = "outboxes: [ { name: sales, table: outbox_events } ]\n"
		pattern  = "outboxes: [ { name: orders, table: \"public.outbox_*\" } ]\n"
		messages = "outboxes: [ { name: other, message_prefix: outbox } ]\n"
	)
	for name, c := range map[string]struct{ before, after string }{
		"unnamed to named": {unnamed, named},
		"named to unnamed": {named, unnamed},
		"named to named":   {named, renamed},
		"name to pattern":  {named, pattern},
		"messages":         {Bare, messages},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := Setup(t, c.before+ParkForAnHour)
			b.Exec(t, SerialOutbox)
			b.MustRun(t, "init")
			commit := func(n int) {
				if c.before == Bare {
					b.Exec(t, `SELECT cdc_relay.emit('e', to_json($1::int), 'a', 'x')`, n)
				} else {
					b.CommitNumber(t, "x", n)
				}
			}
			b.Receiver.Refuse(http.StatusInternalServerError, "1")
			relay := b.Start(t)
			commit(1)
			commit(2)
			b.AwaitLetters(t, "SCHEDULED SCHEDULED")
			relay.Stop(t)

			b.ReplaceConfig(t, c.before, c.after)
			if c.after == pattern {
				b.MustRun(t, "init") // a config with only patterns needs the relay's empty outbox table
			}
			b.Receiver.RespondWith(nil)
			b.Start(t)
			commit(3)
			b.AwaitConfirmed(t)
			b.MustRun(t, "dlq", "replay", "--all", "--state", "SCHEDULED")
			b.WantAccepted(t, "1", "2", "3")
			await.For(t, "the parked events to be settled", func() bool {
				return database.One[bool](t, b.Database, `SELECT bool_and(state = 'DELIVERED') FROM cdc_relay.dead_letters`)
			})
			if n := database.One[int](t, b.Database, `SELECT count(*) FROM outbox_events WHERE processed_at IS NULL`); n > 0 {
				t.Errorf("%d delivered rows are not marked", n)
			}
		})
	}
}
