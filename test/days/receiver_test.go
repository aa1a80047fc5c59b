package days

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
)

// receiver stands for all receivers of a site, and notes when events arrive.
type receiver struct {
	destinations []destination

	mu         sync.Mutex
	failure    int            // the status of each answer; 0 while the receiver works
	bad        *regexp.Regexp // matches the bodies that always fail; nil for none
	repairedAt time.Time
	began      time.Time // at the first request
	second     int64     // the current one, and the requests in it
	inSecond   int
	requests   int
	repeats    int
	arrived    map[delivery]time.Time
}

type delivery struct{ destination, event int }

var eventNumber = regexp.MustCompile(`"n": ?(\d+)`)

func (r *receiver) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	body, err := io.ReadAll(request.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	at, _ := strconv.Atoi(strings.TrimPrefix(request.URL.Path, "/"))
	if r.destinations[at].isArchive {
		<-time.After(r.destinations[at].takes)
		return
	}
	if status := r.admit(r.destinations[at], body); status != 0 {
		w.WriteHeader(status)
		return
	}
	<-time.After(r.destinations[at].takes)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, found := range eventNumber.FindAllSubmatch(body, -1) {
		n, _ := strconv.Atoi(string(found[1]))
		if _, isRepeat := r.arrived[delivery{at, n}]; isRepeat {
			r.repeats++
		} else {
			r.arrived[delivery{at, n}] = time.Now()
		}
	}
}

// admit counts a request, and returns the status that refuses it, or 0.
func (r *receiver) admit(to destination, body []byte) (status int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	// How long a burst takes depends on where in the receiver's second it begins. That must be alike for all programs.
	if r.requests == 0 {
		r.began = time.Now()
	}
	if now := int64(time.Since(r.began) / time.Second); now != r.second {
		r.second, r.inSecond = now, 0
	}
	r.requests++
	r.inSecond++
	if r.failure == 0 && to.accepts > 0 && r.inSecond > to.accepts {
		return http.StatusTooManyRequests
	}
	if r.bad != nil && r.bad.Match(body) {
		return http.StatusInternalServerError
	}
	return r.failure
}

// failEvent makes each request with an event fail.
func (r *receiver) failEvent(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.bad = regexp.MustCompile(fmt.Sprintf(`"n": ?%d\b`, n))
}

func (r *receiver) fail(status int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failure = status
}

func (r *receiver) repair() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failure, r.repairedAt = 0, time.Now()
}

func (r *receiver) requestCount() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.requests
}

func (r *receiver) deliveries() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.arrived)
}

// describe adds the receiver's figures to a result. committed has the time of each event, by its number.
func (r *receiver) describe(committed []time.Time, into *result) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for d, at := range r.arrived {
		waited := min(at.Sub(committed[d.event]), at.Sub(r.repairedAt))
		into.figures[catchUp] = max(into.figures[catchUp], waited.Seconds())
	}
	into.figures[requests], into.figures[repeats] = float64(r.requests), float64(r.repeats)
}
