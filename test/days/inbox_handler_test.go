package days

import (
	"cmp"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/ports"
)

// handler is the application behind an inbox. Like most, it finishes an order even if the caller has given up.
type handler struct {
	t        *testing.T
	address  string
	server   *http.Server
	takes    time.Duration
	workers  chan struct{} // has an element for each busy worker
	hangsEnd chan struct{}
	endHangs func()

	mu        sync.Mutex
	startedAt time.Time
	requests  int
	twice     map[int]bool      // the orders that have run twice, or will because their caller had given up
	applied   map[int]time.Time // by the order's number
}

func newHandler(t *testing.T, s inboxSite) *handler {
	h := &handler{
		t: t, address: ports.Free(t), takes: s.takes, workers: make(chan struct{}, cmp.Or(s.workers, 1000)),
		hangsEnd: make(chan struct{}), applied: make(map[int]time.Time), twice: make(map[int]bool),
	}
	h.endHangs = sync.OnceFunc(func() { close(h.hangsEnd) })
	h.start()
	t.Cleanup(func() { h.server.Close() })
	return h
}

func (h *handler) start() {
	listener, err := net.Listen("tcp", h.address)
	if err != nil {
		h.t.Fatal(err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.startedAt, h.server = time.Now(), &http.Server{Handler: h}
	go h.server.Serve(listener)
}

// stop refuses new connections, and answers the requests in flight.
func (h *handler) stop() {
	if err := h.server.Shutdown(h.t.Context()); err != nil {
		h.t.Fatal(err)
	}
}

func (h *handler) ServeHTTP(_ http.ResponseWriter, request *http.Request) {
	body, err := io.ReadAll(request.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	order := eventNumber.FindSubmatch(body)
	if order == nil { // An export waits for another system, and needs no worker for that.
		select {
		case <-h.hangsEnd:
		case <-request.Context().Done():
		}
		return
	}
	h.workers <- struct{}{}
	<-time.After(h.takes)
	<-h.workers

	h.mu.Lock()
	defer h.mu.Unlock()
	h.requests++
	n, _ := strconv.Atoi(string(order[1]))
	_, isRepeat := h.applied[n]
	if isRepeat || request.Context().Err() != nil {
		h.twice[n] = true
	}
	if !isRepeat {
		h.applied[n] = time.Now()
	}
}

func (h *handler) orders() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.applied)
}

// describe adds the handler's figures to a result. stored has the time of each order, by its number.
func (h *handler) describe(stored map[int]time.Time, into *result) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for n, at := range h.applied {
		waited := min(at.Sub(stored[n]), at.Sub(h.startedAt))
		into.figures[catchUp] = max(into.figures[catchUp], waited.Seconds())
	}
	into.figures[requests], into.figures[repeats] = float64(h.requests), float64(len(h.twice))
}
