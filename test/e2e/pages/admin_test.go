package pages

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/e2e/browser"
)

// TestG8AdminPage signs in to the admin page in a real browser, reads and replays a dead letter, pauses a
// destination, and starts a replay.
func TestG8AdminPage(t *testing.T) {
	t.Parallel()
	a := SetupAdmin(t, "")
	refuse := NewToggle(1)
	a.Receiver.RespondWith(func(w http.ResponseWriter, _ Request) {
		if refuse.Load() > 0 {
			w.WriteHeader(http.StatusGone)
			fmt.Fprint(w, `{"problem": "<script>document.title='harmed'</script>", "secret": "top secret"}`)
		}
	})
	id := a.Insert(t, "order.paid", `{"amount": 12, "card": {"number": "4111111111111111", "holder": "Ada"}}`)
	await.For(t, "a dead letter", func() bool {
		return database.One[int](t, a.Database, `SELECT count(*) FROM cdc_relay.dead_letters WHERE state = 'DEAD'`) == 1
	})
	b := browser.OpenBrowser(t, a.Site)

	b.Open("/dead-letters")
	b.AwaitText("Sign in")
	b.Fill("input[name=token]", "a guess")
	b.Press("Sign in")
	b.AwaitText("This token is wrong")
	b.SignIn("ada", OperatorToken)
	b.AwaitText("main refuses order.paid with HTTP 410; 1 event is a dead letter")
	b.Screenshot("overview")

	b.Follow("Dead letters")
	b.AwaitText("order.paid", "410")
	b.Screenshot("dead-letters")
	letter := database.One[string](t, a.Database, `SELECT id::text FROM cdc_relay.dead_letters`)
	b.Follow(letter)
	b.AwaitText(id, "410", "<script>document.title='harmed'</script>", `"amount": 12`, `"holder": "Ada"`, "‹redacted›")
	if text := b.Text(); strings.Contains(text, "4111111111111111") || strings.Contains(text, "top secret") {
		t.Errorf("a redacted value is shown:\n%s", text)
	}
	b.Screenshot("dead-letter")
	refuse.Store(0)
	b.Press("Retry")
	b.AwaitText("1 will be retried")
	await.For(t, "the replayed event to arrive", func() bool { return len(a.Receiver.Accepted()) == 1 })
	await.For(t, "the letter to be settled", func() bool {
		return database.One[int](t, a.Database, `SELECT count(*) FROM cdc_relay.dead_letters WHERE state = 'DELIVERED'`) == 1
	})
	b.Open("/dead-letters")
	b.AwaitText("No dead letters.", "1 delivered event")
	b.Open("/events?outbox_id=" + id)
	b.AwaitText("order.paid", "main", "200")
	b.Screenshot("delivery")

	pauseOnPage(t, a, b)
	replayOnPage(t, a, b)
	b.Open("/audit")
	b.AwaitText(
		"ada (admin, 127.0.0.1)", "dlq retry", "destination pause", "destination resume", "checkpoint save",
		"20 to send",
	)
	b.Screenshot("audit")
}

// pauseOnPage pauses the destination, and resumes it when an event is parked.
func pauseOnPage(t *testing.T, a *AdminTestbed, b *browser.Browser) {
	t.Helper()
	b.Open("/destinations/main")
	b.OpenDialog("pause")
	b.Fill("input[name=reason]", "their release")
	b.Screenshot("pause")
	b.Press("Pause now")
	b.AwaitText("main is paused", "their release")
	await.For(t, "the relay to notice the pause", func() bool {
		return strings.Contains(a.Relay.Log.String(), `"paused":true`)
	})
	paused := a.Insert(t, "order.paid", `{}`)
	await.For(t, "the event of a paused destination to be parked", func() bool {
		return database.One[int](t, a.Database, `SELECT count(*) FROM cdc_relay.dead_letters
			WHERE outbox_id = $1 AND state = 'SCHEDULED'`, paused) == 1
	})
	b.Press("Resume")
	b.AwaitText("main is resumed")
	await.For(t, "the parked event to arrive", func() bool { return len(a.Receiver.Accepted()) == 2 })
}

// replayOnPage saves a checkpoint, and replays the events after it.
func replayOnPage(t *testing.T, a *AdminTestbed, b *browser.Browser) {
	t.Helper()
	b.Open("/replays")
	b.Fill("input[name=name]", "before the incident")
	b.Press("Save checkpoint")
	b.AwaitText("Checkpoint before the incident is saved")
	for range 20 {
		a.Insert(t, "order.shipped", `{}`)
	}
	await.For(t, "twenty more events", func() bool { return len(a.Receiver.Accepted()) == 22 })
	a.AwaitConfirmed(t)
	b.Open("/replays")
	b.Press("Replay from here … before the incident")
	b.AwaitText("20 events", "order.shipped")
	b.Screenshot("plan")
	b.Press("Replay 20")
	b.AwaitText("done", "20 of 20")
	b.Screenshot("replay")
	if n := len(a.Receiver.Accepted()); n != 42 {
		t.Errorf("%d requests, want 42", n)
	}
	b.Open("/replays")
	b.Screenshot("replays")
}
