package upgrade

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
)

const secret = "whsec_c2VjcmV0" // "secret"

// receiver records the events. While refuse is set, the events of some aggregates get parked, and those of one die.
type receiver struct {
	url    string      // its query is a credential
	isSlow atomic.Bool // A response takes 100 ms.

	mu      sync.Mutex
	last    map[string]int
	seen    map[string]int
	replays map[string]map[string]bool // ids of events, by replay
	dead    map[string]bool
	wrong   []string
	refuse  bool
}

func newReceiver(t *testing.T) *receiver {
	r := &receiver{
		last: make(map[string]int), seen: make(map[string]int), replays: make(map[string]map[string]bool),
		dead: make(map[string]bool),
	}
	server := httptest.NewServer(r)
	t.Cleanup(server.Close)
	r.url = server.URL + "/?token=t"
	return r
}

func isAuthentic(h *http.Request, body []byte) bool {
	mac := hmac.New(sha256.New, []byte("secret"))
	fmt.Fprintf(mac, "%s.%s.%s", h.Header.Get("Webhook-Id"), h.Header.Get("Webhook-Timestamp"), body)
	return h.URL.RawQuery == "token=t" &&
		h.Header.Get("Webhook-Signature") == "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, h *http.Request) {
	if r.isSlow.Load() {
		defer func() { <-time.After(100 * time.Millisecond) }()
	}
	var n int
	body, _ := io.ReadAll(h.Body)
	if _, err := fmt.Sscanf(string(body), `{"n": %d}`, &n); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	aggregate, id := h.Header.Get("Cdc-Relay-Aggregate-Id"), h.Header.Get("Idempotency-Key")
	replay := h.Header.Get("Cdc-Relay-Replay")
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case !isAuthentic(h, body):
		r.wrong = append(r.wrong, fmt.Sprintf("%d has a wrong signature or query", n))
	case r.refuse && strings.HasSuffix(aggregate, "7"):
		http.Error(w, "not now", http.StatusInternalServerError)
	case r.refuse && strings.HasSuffix(aggregate, "13"):
		r.dead[id] = true
		http.Error(w, "never", http.StatusGone)
	case replay != "" && r.seen[id] > 0:
		if r.replays[replay] == nil {
			r.replays[replay] = make(map[string]bool)
		}
		r.replays[replay][id] = true
	default:
		if r.seen[id]++; r.seen[id] == 1 && !r.dead[id] {
			if n < r.last[aggregate] {
				r.wrong = append(r.wrong, fmt.Sprintf("%d of %s after %d", n, aggregate, r.last[aggregate]))
			}
			r.last[aggregate] = n
		}
	}
}

func (r *receiver) set(refuse bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refuse = refuse
}

// awaitMore waits until the relay has delivered 300 more events.
func (r *receiver) awaitMore(t *testing.T) {
	t.Helper()
	r.await(t, r.received()+300)
}

func (r *receiver) await(t *testing.T, events int) {
	t.Helper()
	await.For(t, fmt.Sprint(events, " events"), func() bool { return r.received() >= events })
}

func (r *receiver) received() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.seen)
}

func (r *receiver) replayed(replayID string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.replays[replayID])
}

// verify waits until all events have arrived, and checks their order.
func (r *receiver) verify(t *testing.T, events int) {
	t.Helper()
	r.verifyWith(t, events, events/20)
}

// verifyWith is verify with another limit of duplicates.
func (r *receiver) verifyWith(t *testing.T, events, maxDuplicates int) {
	t.Helper()
	r.await(t, events)
	r.mu.Lock()
	defer r.mu.Unlock()
	duplicates := 0
	for _, n := range r.seen {
		duplicates += n - 1
	}
	if len(r.wrong) > 0 || len(r.seen) != events || duplicates > maxDuplicates {
		t.Errorf("%d of %d events, %d duplicates; wrong: %v", len(r.seen), events, duplicates, r.wrong)
	}
	t.Logf("%d events, %d of them dead at first, %d duplicates", events, len(r.dead), duplicates)
}
