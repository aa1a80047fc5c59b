package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

const (
	operatorToken = "the operator's token"
	readerToken   = "the reader's token"
)

// adminTestbed is a testbed with a running relay whose admin page requires tokens.
type adminTestbed struct {
	*testbed
	relay *relay
	url   string
}

func setupAdmin(t *testing.T, extra string) *adminTestbed {
	t.Helper()
	address := ports.Free(t)
	a := &adminTestbed{testbed: setup(t, ""), url: "http://" + address}
	a.configure(
		t,
		a.destination("main", a.receiver.URL)+quickRetries+
			fmt.Sprintf("admin: { listen: %q, token: %q, read_token: %q, redact: [ $.card.number, $..secret ] }\n",
				address, operatorToken, readerToken)+extra,
	)
	a.mustRun(t, "init")
	a.relay = a.start(t)
	await.For(t, "the admin listener", func() bool {
		code, _ := getBody(a.url + "/readyz")
		return code == http.StatusOK
	})
	return a
}

// insert commits one event.
func (b *testbed) insert(t *testing.T, eventType, payload string) (id string) {
	t.Helper()
	id = uuid.NewString()
	if _, err := b.Conn.Exec(t.Context(), `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, event_type,
		payload)
		VALUES ($1::text::uuid, 'order', $2::text::uuid, $3,
		$4::text::jsonb)`, id, uuid.NewString(), eventType, payload); err != nil {
		t.Fatal(err)
	}
	return id
}

// TestG8AdminPage signs in to the admin page in a real browser, reads and replays a dead letter, pauses a
// destination, and starts a replay.
func TestG8AdminPage(t *testing.T) {
	t.Parallel()
	a := setupAdmin(t, "")
	refuse := newToggle(1)
	a.receiver.respondWith(func(w http.ResponseWriter, _ request) {
		if refuse.load() > 0 {
			w.WriteHeader(http.StatusGone)
			fmt.Fprint(w, `{"problem": "<script>document.title='harmed'</script>", "secret": "top secret"}`)
		}
	})
	id := a.insert(t, "order.paid", `{"amount": 12, "card": {"number": "4111111111111111", "holder": "Ada"}}`)
	await.For(t, "a dead letter", func() bool {
		return database.One[int](t, a.Database, `SELECT count(*) FROM cdc_relay.dead_letters WHERE state = 'DEAD'`) == 1
	})
	b := openBrowser(t, a.url)

	b.open("/dead-letters")
	b.awaitText("Sign in")
	b.fill("input[name=token]", "a guess")
	b.press("Sign in")
	b.awaitText("This token is wrong")
	b.signIn("ada", operatorToken)
	b.awaitText("main refuses order.paid with HTTP 410; 1 event is a dead letter")
	b.screenshot("overview")

	b.follow("Dead letters")
	b.awaitText("order.paid", "410")
	b.screenshot("dead-letters")
	letter := database.One[string](t, a.Database, `SELECT id::text FROM cdc_relay.dead_letters`)
	b.follow(letter)
	b.awaitText(id, "410", "<script>document.title='harmed'</script>", `"amount": 12`, `"holder": "Ada"`, "‹redacted›")
	if text := b.text(); strings.Contains(text, "4111111111111111") || strings.Contains(text, "top secret") {
		t.Errorf("a redacted value is shown:\n%s", text)
	}
	b.screenshot("dead-letter")
	refuse.store(0)
	b.press("Retry")
	b.awaitText("1 will be retried")
	await.For(t, "the replayed event to arrive", func() bool { return len(a.receiver.accepted()) == 1 })
	await.For(t, "the letter to be settled", func() bool {
		return database.One[int](t, a.Database, `SELECT count(*) FROM cdc_relay.dead_letters WHERE state = 'DELIVERED'`) == 1
	})
	b.open("/dead-letters")
	b.awaitText("No dead letters match.")
	b.open("/deliveries?outbox_id=" + id)
	b.awaitText("order.paid", "main", "200")
	b.screenshot("delivery")

	pauseOnPage(t, a, b)
	replayOnPage(t, a, b)
	b.open("/audit")
	b.awaitText(
		"ada (admin, 127.0.0.1)", "dead-letters.replay", "destination.pause", "destination.resume", "checkpoint.save",
		"replay.start", "20 to send",
	)
	b.screenshot("audit")
}

// pauseOnPage pauses the destination, and resumes it when an event is parked.
func pauseOnPage(t *testing.T, a *adminTestbed, b *browser) {
	t.Helper()
	b.open("/destinations/main")
	b.openDialog("pause")
	b.fill("input[name=reason]", "their release")
	b.screenshot("pause")
	b.press("Pause now")
	b.awaitText("main is paused", "their release")
	await.For(t, "the relay to notice the pause", func() bool {
		return strings.Contains(a.relay.log.String(), `"paused":true`)
	})
	paused := a.insert(t, "order.paid", `{}`)
	await.For(t, "the event of a paused destination to be parked", func() bool {
		return database.One[int](t, a.Database, `SELECT count(*) FROM cdc_relay.dead_letters
			WHERE outbox_id = $1 AND state = 'SCHEDULED'`, paused) == 1
	})
	b.press("Resume")
	b.awaitText("main is resumed")
	await.For(t, "the parked event to arrive", func() bool { return len(a.receiver.accepted()) == 2 })
}

// replayOnPage saves a checkpoint, and replays the events after it.
func replayOnPage(t *testing.T, a *adminTestbed, b *browser) {
	t.Helper()
	b.open("/replays")
	b.fill("input[name=name]", "before the incident")
	b.press("Save checkpoint")
	b.awaitText("Checkpoint before the incident is saved")
	for range 20 {
		a.insert(t, "order.shipped", `{}`)
	}
	await.For(t, "twenty more events", func() bool { return len(a.receiver.accepted()) == 22 })
	a.awaitConfirmed(t)
	b.open("/replays")
	b.press("Replay from here … before the incident")
	b.awaitText("20 events", "order.shipped")
	b.screenshot("plan")
	b.press("Replay 20")
	b.awaitText("done", "20 of 20")
	b.screenshot("replay")
	if n := len(a.receiver.accepted()); n != 42 {
		t.Errorf("%d requests, want 42", n)
	}
	b.open("/replays")
	b.screenshot("replays")
}
