package kit

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	webhook "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/cdc-relay/cdc-relay/test/await"
)

// Secret is the one with which a Receiver verifies requests.
const Secret = "whsec_c2VjcmV0IG9mIHRoZSBlbmQgdG8gZW5kIHRlc3Rz"

// Request is a received HTTP request.
type Request struct {
	At     time.Time
	Header http.Header
	Method string
	Path   string
	Query  string
	URI    string // as in the request line
	Body   string
}

// ID returns the id of the event.
func (r Request) ID() string { return r.Header.Get("Idempotency-Key") }

// IsReplay reports whether a replay or a retry has sent the event.
func (r Request) IsReplay() bool { return r.Header.Get("Cdc-Relay-Replay") != "" }

// Receiver records what arrives, verifies it by the Standard Webhooks library,
// and answers as the test says.
type Receiver struct {
	Origin string // the server, without a path
	URL    string
	T      *testing.T
	mu     sync.Mutex
	got    []Request
	ok     []Request // those that were answered 2xx
	bad    []string
	answer func(http.ResponseWriter, Request)
}

// NewReceiver starts a receiver, which ends with the test.
func NewReceiver(t *testing.T) *Receiver {
	t.Helper()
	r := &Receiver{T: t}
	server := httptest.NewServer(r)
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	r.Origin, r.URL = server.URL, server.URL+"/hooks"
	return r
}

// RespondWith sets how requests are answered; without it the answer is 200.
func (r *Receiver) RespondWith(answer func(http.ResponseWriter, Request)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.answer = answer
}

// Refuse makes the receiver answer some bodies with a status, and accept the others.
func (r *Receiver) Refuse(status int, bodies ...string) {
	r.RespondWith(func(w http.ResponseWriter, got Request) {
		if slices.Contains(bodies, got.Body) {
			w.WriteHeader(status)
		}
	})
}

// RefuseAt answers with a status if a request's path and body, joined by a space, match a pattern.
func (r *Receiver) RefuseAt(status int, pattern string) {
	refused := regexp.MustCompile(pattern)
	r.RespondWith(func(w http.ResponseWriter, got Request) {
		if refused.MatchString(got.Path + " " + got.Body) {
			w.WriteHeader(status)
		}
	})
}

// RespondAfter makes the receiver accept each request after a time.
func (r *Receiver) RespondAfter(latency time.Duration) {
	r.RespondWith(func(http.ResponseWriter, Request) { <-time.After(latency) })
}

// FailAtTimes answers every 50th request with 503. It spares an event's third attempt, which is the last one under
// QuickRetries: the event would become a dead letter.
func (r *Receiver) FailAtTimes() {
	var requests atomic.Int64
	r.RespondWith(func(w http.ResponseWriter, got Request) {
		if requests.Add(1)%50 == 0 && got.Header.Get("Cdc-Relay-Attempt") != "3" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
}

func (r *Receiver) ServeHTTP(w http.ResponseWriter, h *http.Request) {
	body, err := io.ReadAll(h.Body)
	if err != nil {
		panic(http.ErrAbortHandler) // The relay was killed in the middle. Returning would answer 200.
	}
	verifier, err := webhook.NewWebhook(Secret)
	if err != nil {
		r.T.Error(err)
		return
	}
	got := Request{
		At: time.Now(), Header: h.Header.Clone(), Method: h.Method, Path: h.URL.Path, Body: string(body),
		Query: h.URL.RawQuery, URI: h.RequestURI,
	}
	verified := verifier.Verify(body, h.Header)
	r.mu.Lock()
	r.got = append(r.got, got)
	if verified != nil {
		r.bad = append(r.bad, got.ID()+": "+verified.Error())
	}
	answer := r.answer
	r.mu.Unlock()
	answered := &AnswerWriter{ResponseWriter: w}
	if answer != nil {
		answer(answered, got)
	}
	if !answered.Invalid && answered.status < 300 {
		r.mu.Lock()
		r.ok = append(r.ok, got)
		r.mu.Unlock()
	}
}

// AnswerWriter records the response of a test's handler.
type AnswerWriter struct {
	http.ResponseWriter
	status  int
	Invalid bool // the response is no acknowledgement, whatever its status
}

func (w *AnswerWriter) WriteHeader(status int) {
	w.status = status
	w.ResponseWriter.WriteHeader(status)
}

func (w *AnswerWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Accepted returns the requests that were answered 2xx.
func (r *Receiver) Accepted() []Request {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]Request(nil), r.ok...)
}

func (r *Receiver) Requests() []Request {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]Request(nil), r.got...)
}

func (r *Receiver) BadSignatures() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]string(nil), r.bad...)
}

// Await waits until n requests have arrived. It fails after a minute without one: on a busy machine, thousands of
// events of one aggregate take longer than that.
func (r *Receiver) Await(n int) []Request {
	r.T.Helper()
	for had := 0; !await.Poll(time.Minute, func() bool { return len(r.Requests()) >= n }); {
		has := len(r.Requests())
		if has == had {
			r.T.Fatalf("%d of %d requests have arrived, and none for a minute", has, n)
		}
		had = has
	}
	return r.Requests()
}

// Reset discards the requests received so far.
func (r *Receiver) Reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.got, r.ok = nil, nil
}
