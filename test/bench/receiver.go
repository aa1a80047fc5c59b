package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	webhook "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

const secret = "whsec_YmVuY2ggc2VjcmV0IGJlbmNoIHNlY3JldA=="

// receiver verifies each signature and records when each event first arrived.
type receiver struct {
	*httptest.Server
	ca       string   // file of its certificate; "" without TLS
	urls     []string // one for each address that it listens at
	serving  sync.WaitGroup
	mu       sync.Mutex
	arrivals map[string]time.Time
	batched  int // events in batches, after the first of each
	replayed []replayed
	first    time.Time
	last     time.Time

	takes   atomic.Int64 // nanoseconds that it spends on each
	refuses atomic.Bool  // everything
	stall   atomic.Int64 // further nanoseconds that it spends on the next request only

	accepted atomic.Int64 // requests
	opened   atomic.Int64 // connections
}

// replayed is a request of a replay.
type replayed struct{ id, aggregate, lsn string }

// protocol is the transport that a receiver serves.
type protocol string

const (
	overCleartext protocol = "http1"
	overTLS       protocol = "TLS"
	overHTTP2     protocol = "HTTP2"
)

func (p protocol) label() string {
	return map[protocol]string{overCleartext: "HTTP/1.1", overTLS: "TLS by HTTP/1.1", overHTTP2: "TLS by HTTP/2"}[p]
}

// newReceiver listens without TLS.
func newReceiver() *receiver {
	r := unstarted()
	r.Start()
	return r
}

// receiver starts a receiver for a protocol.
func (b *bench) receiver(over protocol) *receiver {
	if over == overCleartext {
		return newReceiver()
	}
	r := unstarted()
	r.EnableHTTP2 = over == overHTTP2
	r.Config.ErrorLog = log.New(io.Discard, "", 0) // Clients abandon the handshakes that they no longer need.
	r.StartTLS()
	r.ca = filepath.Join(b.dir, "receiver.pem")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: r.Certificate().Raw})
	if err := os.WriteFile(r.ca, certificate, 0o600); err != nil {
		panic(err) // the folder is ours
	}
	return r
}

// receiverOn listens on the given number of addresses.
func (b *bench) receiverOn(hosts int) (*receiver, error) {
	r := newReceiver()
	for i := range hosts {
		listener, err := net.Listen("tcp", fmt.Sprintf("127.0.1.%d:0", i+1))
		if err != nil {
			r.Close()
			return nil, err
		}
		r.urls = append(r.urls, "http://"+listener.Addr().String())
		r.serving.Go(func() { r.Config.Serve(listener) })
	}
	return r, nil
}

// listenAt opens ports for a receiver with TLS. Clients take each for a host of its own.
func (r *receiver) listenAt(ports int) error {
	for range ports {
		listener, err := tls.Listen("tcp", "127.0.0.1:0", r.TLS)
		if err != nil {
			return err
		}
		r.urls = append(r.urls, "https://"+listener.Addr().String())
		r.serving.Go(func() { r.Config.Serve(listener) })
	}
	return nil
}

// Close stops the receiver and closes its connections.
func (r *receiver) Close() {
	r.Server.Close()
	r.Config.Close() // also closes the other listeners
	r.serving.Wait()
}

// destination returns the config of a destination that points to this receiver.
func (r *receiver) destination(more string) string {
	if r.ca != "" {
		more += fmt.Sprintf(", tls: { ca_file: %q }", r.ca)
	}
	return destinationAt(r.URL, more)
}

func destinationAt(url, more string) string {
	return fmt.Sprintf(
		"destinations:\n  - { name: main, url: %q, secrets: [ %s ], allow_private_networks: true%s }\n", url, secret, more,
	)
}

func unstarted() *receiver {
	verifier, err := webhook.NewWebhook(secret)
	if err != nil {
		panic(err) // the secret is a constant
	}
	r := &receiver{arrivals: make(map[string]time.Time)}
	r.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, h *http.Request) {
		now := time.Now()
		body, err := io.ReadAll(h.Body)
		if err == nil {
			err = verifier.Verify(body, h.Header)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusUnauthorized)
			return
		}
		if !r.answer(w) {
			return
		}
		id := h.Header.Get("Idempotency-Key")
		r.mu.Lock()
		if _, known := r.arrivals[id]; !known {
			r.arrivals[id] = now
			if r.first.IsZero() {
				r.first = now
			}
			r.last = now
		}
		if body[0] == '[' {
			r.batched += bytes.Count(body, []byte(`"text"`)) - 1
		}
		if h.Header.Get("Cdc-Relay-Replay") != "" {
			r.replayed = append(r.replayed, replayed{id, h.Header.Get("Cdc-Relay-Aggregate-Id"), h.Header.Get("Cdc-Relay-Lsn")})
		}
		r.mu.Unlock()
	}))
	r.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		r.opened.Add(1)
		return ctx
	}
	return r
}

// answer makes the receiver take its time, or refuse.
func (r *receiver) answer(w http.ResponseWriter) (taken bool) {
	if r.refuses.Load() {
		w.WriteHeader(http.StatusServiceUnavailable)
		return false
	}
	if takes := time.Duration(r.takes.Load() + r.stall.Swap(0)); takes > 0 {
		pause(takes)
	}
	r.accepted.Add(1)
	return true
}

// span is when the first and the last event came.
func (r *receiver) span() (first, last time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.first, r.last
}

// forget resets the counts.
func (r *receiver) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.arrivals)
	r.opened.Store(0)
	r.first, r.last = time.Time{}, time.Time{}
}

func (r *receiver) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.arrivals) + r.batched
}

func (r *receiver) replays() []replayed {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.replayed)
}

// latencies are the times from sending each commit to its receipt, sorted.
func (r *receiver) latencies(committed map[string]time.Time) []time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	var all []time.Duration
	for id, at := range committed {
		if arrived, ok := r.arrivals[id]; ok {
			all = append(all, arrived.Sub(at))
		}
	}
	slices.Sort(all)
	return all
}

// takeArrived removes the events that have arrived from pending, forgets them, and returns their sorted latencies.
func (r *receiver) takeArrived(pending map[string]time.Time) []time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	var all []time.Duration
	for id, committed := range pending {
		if arrived, ok := r.arrivals[id]; ok {
			all = append(all, arrived.Sub(committed))
			delete(pending, id)
			delete(r.arrivals, id)
		}
	}
	slices.Sort(all)
	return all
}

// arrivalTimes returns when each event first arrived, sorted.
func (r *receiver) arrivalTimes() []time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.SortedFunc(maps.Values(r.arrivals), time.Time.Compare)
}

func quantile(sorted []time.Duration, q float64) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[min(len(sorted)-1, int(q*float64(len(sorted))))]
}
