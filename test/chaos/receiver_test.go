package chaos

import (
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	webhook "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

const secret = "whsec_Y2hhb3Mgc2VjcmV0IGNoYW9zIHNlY3JldA=="

// arrivals are the events that a destination has accepted.
type arrivals struct {
	destination string

	mu       sync.Mutex
	order    []string // ids, as they were accepted
	accepted map[string]int
	bad      int // signatures
}

func newArrivals(destination string) *arrivals {
	return &arrivals{destination: destination, accepted: make(map[string]int)}
}

// add needs mu.
func (a *arrivals) add(id string) {
	a.order = append(a.order, id)
	a.accepted[id]++
}

func (a *arrivals) has(id string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.accepted[id] > 0
}

// receiver is the HTTP destination.
type receiver struct {
	*httptest.Server
	verifier *webhook.Webhook

	*arrivals
	random  *rand.Rand  // arrivals.mu guards it.
	failing atomic.Bool // Most requests fail, in one way or another.
}

func newReceiver(t *testing.T, seed uint64) *receiver {
	t.Helper()
	verifier, err := webhook.NewWebhook(secret)
	if err != nil {
		t.Fatal(err)
	}
	r := &receiver{verifier: verifier, random: rand.New(rand.NewPCG(seed, 2)), arrivals: newArrivals("main")}
	r.Server = httptest.NewServer(http.HandlerFunc(r.serve))
	t.Cleanup(func() {
		r.CloseClientConnections()
		r.Close()
	})
	return r
}

func (r *receiver) serve(w http.ResponseWriter, h *http.Request) {
	body, err := io.ReadAll(h.Body)
	if err != nil {
		panic(http.ErrAbortHandler) // returning would answer 200
	}
	verified := r.verifier.Verify(body, h.Header)
	r.mu.Lock()
	defer r.mu.Unlock()
	if verified != nil {
		r.bad++
	}
	if r.failing.Load() {
		switch r.random.IntN(4) {
		case 0:
			w.WriteHeader(http.StatusInternalServerError)
			return
		case 1:
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		case 2:
			if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
				conn.Close()
			}
			return
		}
	}
	r.add(h.Header.Get("Idempotency-Key"))
}
