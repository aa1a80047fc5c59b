package repairs

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// schedule is where the first event stands in its schedule.
type schedule struct {
	State  string
	Rounds int
	Next   time.Time
}

func scheduleOfFirst(t *testing.T, b *Testbed) schedule {
	t.Helper()
	return database.Row[schedule](t, b.Database, `SELECT state, rounds, coalesce(next_attempt_at, 'epoch')
		FROM cdc_relay.dead_letters WHERE outbox_id = '1'`)
}

func awaitAttemptsOfFirst(t *testing.T, b *Testbed, n int) {
	t.Helper()
	b.AwaitTrue(t, `SELECT attempt_count >= $1 FROM cdc_relay.dead_letters WHERE outbox_id = '1'`, n)
}

// parkTwo parks the events 1 and 2 of one aggregate. The first has one attempt left, in an hour.
func parkTwo(t *testing.T, status int) (*Testbed, *Relay) {
	t.Helper()
	b := SetupRepairs(t, "")
	b.Receiver.Refuse(status, "1")
	relay := b.Start(t)
	b.CommitNumber(t, "order", 1)
	b.CommitNumber(t, "order", 2)
	b.AwaitLetters(t, "SCHEDULED SCHEDULED")
	b.AwaitConfirmed(t)
	return b, relay
}

func TestG8RepeatedRepairKeepsScheduleAndOrder(t *testing.T) {
	t.Parallel()
	for name, commands := range map[string][]string{
		"recover": {"recover --destination main --since 1h"},
		"retry":   {"dlq retry --all --state parked"},
		"resume":  {"destination pause main", "destination resume main"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, _ := parkTwo(t, http.StatusInternalServerError)
			before := scheduleOfFirst(t, b)
			for i, status := range []int{http.StatusInternalServerError, http.StatusGone, http.StatusBadGateway} {
				b.Receiver.Refuse(status, "1")
				for _, command := range commands {
					b.Run(t, strings.Fields(command)...)
				}
				awaitAttemptsOfFirst(t, b, i+2)
				if after := scheduleOfFirst(t, b); after != before {
					t.Fatalf("after an extra attempt that got %d, the event is %+v, want %+v", status, after, before)
				}
			}
			b.Receiver.Refuse(0)
			for _, command := range commands {
				b.MustRun(t, strings.Fields(command)...)
			}
			b.WantAccepted(t, "1", "2")
		})
	}
}

func TestG8ExtraAttemptFollowsRetryAfter(t *testing.T) {
	t.Parallel()
	b, _ := parkTwo(t, http.StatusInternalServerError)
	b.Receiver.RespondWith(func(w http.ResponseWriter, r Request) {
		if r.Body == "1" && r.Header.Get("Cdc-Relay-Attempt") == "2" {
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusTooManyRequests)
		}
	})
	b.Run(t, "dlq", "retry", "--all", "--state", "parked")
	b.WantAccepted(t, "1", "2")
}

func TestG8RetriedEventCatchesUpAfterARestart(t *testing.T) {
	t.Parallel()
	b, relay := parkTwo(t, http.StatusBadGateway)
	b.Run(t, "dlq", "retry", "--all", "--state", "parked")
	await.For(t, "the extra attempt", func() bool { return len(b.Receiver.Requests()) >= 2 })
	relay.Stop(t)
	b.Receiver.Refuse(0)
	b.Start(t)
	b.CommitNumber(t, "another order", 3)
	b.WantAccepted(t, "3", "1", "2")
}
