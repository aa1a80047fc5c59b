package e2e

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	webhook "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/cdc-relay/cdc-relay/test/await"
)

// request is a received HTTP request.
type request struct {
	at     time.Time
	header http.Header
	method string
	path   string
	query  string
	body   string
}

func (r request) id() string { return r.header.Get("Idempotency-Key") }

// receiver records what arrives, verifies it by the Standard Webhooks library,
// and answers as the test says.
type receiver struct {
	URL    string
	t      *testing.T
	mu     sync.Mutex
	got    []request
	ok     []request // those that were answered 2xx
	bad    []string
	answer func(http.ResponseWriter, request)
}

func newReceiver(t *testing.T) *receiver {
	t.Helper()
	r := &receiver{t: t}
	server := httptest.NewServer(r)
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	r.URL = server.URL + "/hooks"
	return r
}

// respondWith sets how requests are answered; without it the answer is 200.
func (r *receiver) respondWith(answer func(http.ResponseWriter, request)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.answer = answer
}

// failAtTimes answers every 50th request with 503. It spares an event's third attempt, which is the last one under
// quickRetries: the event would become a dead letter.
func (r *receiver) failAtTimes() {
	var requests atomic.Int64
	r.respondWith(func(w http.ResponseWriter, got request) {
		if requests.Add(1)%50 == 0 && got.header.Get("Cdc-Relay-Attempt") != "3" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, h *http.Request) {
	body, err := io.ReadAll(h.Body)
	if err != nil {
		return // the relay was killed in the middle
	}
	verifier, err := webhook.NewWebhook(secret)
	if err != nil {
		r.t.Error(err)
		return
	}
	got := request{
		at: time.Now(), header: h.Header.Clone(), method: h.Method, path: h.URL.Path, body: string(body),
		query: h.URL.RawQuery,
	}
	verified := verifier.Verify(body, h.Header)
	r.mu.Lock()
	r.got = append(r.got, got)
	if verified != nil {
		r.bad = append(r.bad, got.id()+": "+verified.Error())
	}
	answer := r.answer
	r.mu.Unlock()
	answered := &answerWriter{ResponseWriter: w}
	if answer != nil {
		answer(answered, got)
	}
	if !answered.invalid && answered.status < 300 {
		r.mu.Lock()
		r.ok = append(r.ok, got)
		r.mu.Unlock()
	}
}

// answerWriter records the response of a test's handler.
type answerWriter struct {
	http.ResponseWriter
	status  int
	invalid bool // the response is no acknowledgement, whatever its status
}

func (w *answerWriter) WriteHeader(status int) {
	w.status = status
	w.ResponseWriter.WriteHeader(status)
}

func (w *answerWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// accepted returns the requests that were answered 2xx.
func (r *receiver) accepted() []request {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]request(nil), r.ok...)
}

func (r *receiver) requests() []request {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]request(nil), r.got...)
}

func (r *receiver) badSignatures() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]string(nil), r.bad...)
}

// await waits until n requests have arrived. It fails after a minute without one: on a busy machine, thousands of
// events of one aggregate take longer than that.
func (r *receiver) await(n int) []request {
	r.t.Helper()
	for had := 0; !await.Poll(time.Minute, func() bool { return len(r.requests()) >= n }); {
		has := len(r.requests())
		if has == had {
			r.t.Fatalf("%d of %d requests have arrived, and none for a minute", has, n)
		}
		had = has
	}
	return r.requests()
}

// reset discards the requests received so far.
func (r *receiver) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.got, r.ok = nil, nil
}
