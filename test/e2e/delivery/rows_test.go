package delivery

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/test/await"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// TestDynamicDestinationsTakeEffectInCommitOrder changes destinations in and between transactions. An event goes
// to the destinations that existed when it was committed.
func TestDynamicDestinationsTakeEffectInCommitOrder(t *testing.T) {
	t.Parallel()
	b := SetupRows(t, "")
	b.Start(t)
	event := func(n int) string {
		return fmt.Sprintf(`INSERT INTO outbox_events (id, payload) VALUES (gen_random_uuid(), '%d')`, n)
	}
	b.Exec(t, event(1))
	b.Exec(t, b.Register("a"))
	b.Exec(t, event(2))
	b.Exec(t, event(3)+"; "+b.Register("b")+"; "+event(4)) // one transaction
	long, err := b.Connect(t).Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := long.Exec(t.Context(), event(5)); err != nil {
		t.Fatal(err)
	}
	b.Exec(t, `DELETE FROM cdc_relay.destinations WHERE name = 'a'`)
	if err := long.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.Exec(t, `UPDATE cdc_relay.destinations SET name = 'c', url = replace(url, '/b', '/c')`)
	b.Exec(t, event(6))
	b.Exec(t, `UPDATE cdc_relay.destinations SET state = 'DISABLED'`)
	b.Exec(t, event(7))
	b.Exec(t, `UPDATE cdc_relay.destinations SET state = 'ACTIVE'`)
	b.Exec(t, event(8))
	b.AwaitConfirmed(t)
	want := map[string]string{"2": "a", "3": "a b", "4": "a b", "5": "b", "6": "c", "8": "c"}
	got := make(map[string]string)
	for body, to := range b.DestinationsByEvent() {
		got[body] = strings.Join(slices.Sorted(maps.Keys(to)), " ")
	}
	if !maps.Equal(got, want) {
		t.Errorf("events went to %v, want %v", got, want)
	}
}

// TestDynamicDestinationsSurviveCrashesAndLostSlots changes destinations at random while relays are killed and the
// slot is dropped. Each event goes exactly to the destinations that existed when it was committed.
func TestDynamicDestinationsSurviveCrashesAndLostSlots(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := SetupRows(t, "window: { events: 300 }\n")
	h := &history{
		Testbed: b, subscriptions: make(map[string]string), want: make(map[string]map[string]bool), other: b.Connect(t),
		random: rand.New(rand.NewPCG(17, 1)),
	}
	relay := b.Start(t)
	for kill := range 20 {
		before, steps := len(b.Receiver.Accepted()), 0
		await.For(t, "events to arrive during 25 steps", func() bool {
			h.step(t)
			steps++
			return steps >= 25 && len(b.Receiver.Accepted()) >= before+20
		})
		relay.Cmd.Process.Signal(syscall.SIGKILL)
		<-relay.Done
		if kill == 6 || kill == 13 {
			for range 10 {
				h.step(t)
			}
			b.DropSlot(t)
			for range 10 {
				h.step(t)
			}
		}
		relay = b.Start(t)
	}
	h.step(t)
	b.AwaitConfirmed(t)
	got := b.DestinationsByEvent()
	for n := range h.events {
		body := fmt.Sprint(n + 1)
		if !maps.Equal(got[body], h.want[body]) {
			t.Errorf(
				"event %s went to %v, want %v", body, slices.Sorted(maps.Keys(got[body])), slices.Sorted(maps.Keys(h.want[body])),
			)
		}
	}
}

// history writes at random, and knows where each event has to go.
type history struct {
	*Testbed
	random        *rand.Rand
	other         *pgx.Conn
	subscriptions map[string]string // the event types that each destination wants
	want          map[string]map[string]bool
	events        int
}

// event is the statement of an event, whose type is one of two.
func (h *history) event() (statement, body, kind string) {
	h.events++
	body, kind = fmt.Sprint(h.events), []string{"x", "y"}[h.random.IntN(2)]
	return fmt.Sprintf(`INSERT INTO outbox_events (id, event_type, payload)
		VALUES (gen_random_uuid(), '%s', '%s')`, kind, body), body, kind
}

// committed records an event that was just committed.
func (h *history) committed(body, kind string) {
	h.want[body] = make(map[string]bool)
	for name, wants := range h.subscriptions {
		if wants == "*" || wants == kind {
			h.want[body][name] = true
		}
	}
}

// change returns a statement that changes a destination, and a function that updates the model.
func (h *history) change() (statement string, apply func()) {
	name := string(rune('a' + h.random.IntN(5)))
	wants := []string{"*", "x", "y"}[h.random.IntN(3)]
	switch _, exists := h.subscriptions[name]; {
	case !exists:
		statement = strings.Replace(h.Register(name), "(name,", "(event_types, name,", 1)
		statement = strings.Replace(statement, "VALUES (", fmt.Sprintf("VALUES ('{%s}', ", wants), 1)
		return statement, func() { h.subscriptions[name] = wants }
	case h.random.IntN(2) == 0:
		return fmt.Sprintf(`DELETE FROM cdc_relay.destinations WHERE name = '%s'`, name),
			func() { delete(h.subscriptions, name) }
	default:
		return fmt.Sprintf(`UPDATE cdc_relay.destinations SET event_types = '{%s}'
			WHERE name = '%s'`, wants, name), func() { h.subscriptions[name] = wants }
	}
}

func (h *history) step(t *testing.T) {
	t.Helper()
	event, body, kind := h.event()
	change, apply := h.change()
	switch h.random.IntN(6) {
	case 0: // a change alone
		h.Exec(t, change)
		apply()
		h.events--
		return
	case 1: // together, the event first
		h.Exec(t, event+"; "+change)
		apply()
	case 2:
		h.Exec(t, change+"; "+event)
		apply()
	case 3: // the change begins later and ends earlier
		tx, err := h.other.Begin(t.Context())
		if err == nil {
			_, err = tx.Exec(t.Context(), event)
		}
		if err != nil {
			t.Fatal(err)
		}
		h.Exec(t, change)
		apply()
		if err := tx.Commit(t.Context()); err != nil {
			t.Fatal(err)
		}
	default:
		h.Exec(t, event)
	}
	h.committed(body, kind)
}
