package inbox

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"sync"
	"time"

	"github.com/cdc-relay/cdc-relay/inbox/internal/payload"
)

// A request takes its size from a budget before its body is read, and keeps it until it is answered. Small, medium and
// large bodies have separate budgets, so that none waits for a larger one. On its way to Postgres, a body needs about
// four times its size.
const (
	smallBody, mediumBody = 32 << 10, 1 << 20
	// requestOverhead stands for the connection's buffers and goroutine, and for the headers.
	requestOverhead = 16 << 10
	// maxCompression is the highest ratio that deflate can reach.
	maxCompression = 1032
	// A server usually allows the whole request 30 s. Most partners give up sooner.
	maxSmallWait, maxLargeWait = 4 * time.Second, 20 * time.Second
)

// sizeClass is the budget of the bodies up to a size.
type sizeClass struct {
	upTo    int64
	maxWait time.Duration
	*budget
}

func newSizeClasses() []sizeClass {
	const maxWaiters = 512 // Each needs the memory of its connection.
	return []sizeClass{
		{smallBody, maxSmallWait, newBudget(32<<20, 1<<20, maxWaiters)},
		{mediumBody, maxLargeWait, newBudget(8<<20, mediumBody+requestOverhead, maxWaiters)},
		{math.MaxInt64, maxLargeWait, newBudget(32<<20, 0, maxWaiters)},
	}
}

// These errors are answered with 503, because the request would have succeeded at a quieter time.
var (
	errNoMemory = errors.New("other requests use the memory for bodies of this size")
	errCutOff   = errors.New("the body arrived too slowly while other requests waited for its memory")
)

// requestBody is a body with its part of a budget.
type requestBody struct {
	bytes.Buffer
	from    *budget // nil while the body has no part
	release func()
}

// Close returns the body's part of the budget.
func (b *requestBody) Close() {
	if b.from != nil {
		b.release()
		b.from = nil
	}
}

// read reads a body within the partner's limit. A body of unknown length begins as a small one, and moves up as it
// grows. The caller must close the body, also after an error.
func (r *Receiver) read(w http.ResponseWriter, h *http.Request, p *partner, body *requestBody) error {
	sizes := []int64{smallBody, mediumBody, p.MaxBody}
	switch {
	case h.ContentLength > p.MaxBody:
		return &http.MaxBytesError{Limit: p.MaxBody}
	case h.ContentLength > 0: // A middleware may have replaced the body with a longer one.
		sizes = []int64{h.ContentLength, p.MaxBody}
	}
	began, waited := time.Now(), time.Duration(0)
	source := &stallWatch{Reader: h.Body, announced: h.ContentLength}
	for _, size := range sizes {
		size = min(size, p.MaxBody)
		asked := time.Now()
		if err := r.reserve(h, p, body, size); err != nil {
			return err
		}
		if wait := time.Since(asked); wait >= stallCheck {
			waited += wait
			postponeDeadlines(w, h, began.Add(waited))
		}
		body.Grow(int(min(max(h.ContentLength, 0), body.from.size)) + bytes.MinRead)
		source.watch(w, body.from)
		_, err := body.ReadFrom(io.LimitReader(source, min(size, math.MaxInt64-1)+1-int64(body.Len())))
		if wasCutOff := source.stop(); wasCutOff && err != nil {
			return errCutOff
		}
		if err != nil || int64(body.Len()) <= size {
			return err
		}
		if size == p.MaxBody {
			break
		}
	}
	return &http.MaxBytesError{Limit: p.MaxBody}
}

// postponeDeadlines counts the server's time limits from a later time, so that a wait for memory doesn't use them up.
func postponeDeadlines(w http.ResponseWriter, h *http.Request, from time.Time) {
	server, _ := h.Context().Value(http.ServerContextKey).(*http.Server)
	// After an error, the earlier deadline stays.
	if server != nil && server.ReadTimeout > 0 {
		_ = http.NewResponseController(w).SetReadDeadline(from.Add(server.ReadTimeout))
	}
	if server != nil && server.WriteTimeout > 0 {
		_ = http.NewResponseController(w).SetWriteDeadline(from.Add(server.WriteTimeout))
	}
}

// reserve exchanges the body's part of a budget for one of a size.
func (r *Receiver) reserve(h *http.Request, p *partner, body *requestBody, size int64) error {
	if payload.IsCompressed(h.Header) {
		size = min(min(size, math.MaxInt32)*maxCompression, p.MaxBody)
	}
	class := r.classes[0]
	for i := 1; size > class.upTo; i++ {
		class = r.classes[i]
	}
	if body.from == class.budget { // The request would wait for itself.
		body.Close()
	}
	// A request whose sender has gone may still be complete, and some partners never send it again.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(h.Context()), class.maxWait)
	defer cancel()
	release, err := class.take(ctx, p.Name, min(size, class.size)+requestOverhead)
	if err != nil {
		return fmt.Errorf("%w: %w", errNoMemory, err)
	}
	body.Close()
	body.from, body.release = class.budget, release
	return nil
}

// stallWatch breaks off a body that arrives too slowly while other requests wait for its budget. No signature has been
// checked yet, so anybody could announce a large body and never send it. Without waiters, only the server's time limit
// applies.
//
// A body is judged by its own length: the announced one, or else what has arrived. For example, a body of 100 kB needs
// 3.3 kB a second, although it has the budget of 1 MB if its length is unknown.
type stallWatch struct {
	io.Reader
	announced int64

	mu                sync.Mutex
	timer             *time.Timer // nil while nothing is watched
	received, checked int64       // bytes: in all, and at the last check
	isCutOff          bool
}

const (
	stallCheck = time.Second
	// maxTransfer is the time within which a body must arrive at its current pace.
	maxTransfer = 30 * time.Second
)

// watch checks the pace until stop is called.
func (s *stallWatch) watch(w http.ResponseWriter, from *budget) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var timer *time.Timer
	timer = time.AfterFunc(stallCheck, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		switch isSlow := s.received-s.checked <= max(s.announced, s.received)/int64(maxTransfer/stallCheck); {
		case s.timer != timer:
		case isSlow && from.isContended():
			// A writer without deadlines has no connection that could stall.
			s.isCutOff = http.NewResponseController(w).SetReadDeadline(time.Now()) == nil
		default:
			s.checked = s.received
			timer.Reset(stallCheck)
		}
	})
	s.timer, s.checked = timer, s.received
}

func (s *stallWatch) Read(to []byte) (int, error) {
	n, err := s.Reader.Read(to)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.received += int64(n)
	return n, err
}

// stop ends the checks, and reports whether one has ever cut the body off.
func (s *stallWatch) stop() (wasCutOff bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timer.Stop()
	s.timer = nil
	return s.isCutOff
}
