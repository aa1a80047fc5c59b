package flow

import (
	"math"
	"slices"
	"testing"
	"time"
)

// leastRetryAfter is the shortest wait that a receiver can ask for.
const leastRetryAfter = 100 * time.Millisecond

// limiter is a receiver that takes only so many requests.
type limiter interface{ take(at float64) bool }

type bucket struct{ rate, size, tokens, at float64 }

func (b *bucket) take(at float64) bool {
	b.tokens, b.at = min(b.size, b.tokens+(at-b.at)*b.rate), at
	if b.tokens < 1 {
		return false
	}
	b.tokens--
	return true
}

type fixedWindow struct {
	most   int
	length float64
	number float64
	taken  int
}

func (w *fixedWindow) take(at float64) bool {
	if number := math.Floor((at + 0.37) / w.length); number != w.number {
		w.number, w.taken = number, 0
	}
	w.taken++
	return w.taken <= w.most
}

type slidingWindow struct {
	most  int
	taken []float64
}

func (w *slidingWindow) take(at float64) bool {
	if n := len(w.taken); n >= w.most && w.taken[n-w.most] > at-1 {
		return false
	}
	w.taken = append(w.taken, at)
	return true
}

// everyNth refuses one request of n, at any rate.
type everyNth struct{ n, seen int }

func (e *everyNth) take(float64) bool {
	e.seen++
	return e.seen%e.n != 0
}

// until is one receiver up to a time, and another from then on.
type until struct {
	at            float64
	before, after limiter
}

func (u until) take(at float64) bool {
	if at < u.at {
		return u.before.take(at)
	}
	return u.after.take(at)
}

// drive sends events through a pace, as so many workers do, and gives how long they take.
func drive(to limiter, events, workers int, asked func(at float64) time.Duration) (took time.Duration, refused int) {
	type request struct {
		ends  time.Time
		with  permit
		taken bool
		asked time.Duration
	}
	var p pace
	var busy []request
	for now := start; ; {
		wait := time.Hour
		for len(busy) < workers {
			r := request{ends: now.Add(5 * time.Millisecond)}
			if wait = p.wait(now); wait > 0 {
				break
			}
			r.with = p.begin(now, 1, 0)
			at := now.Sub(start).Seconds()
			r.taken, r.asked = to.take(at), asked(at)
			busy = append(busy, r)
		}
		if now = now.Add(wait); len(busy) > 0 && (len(busy) == workers || busy[0].ends.Before(now)) {
			now = busy[0].ends
		}
		for len(busy) > 0 && !busy[0].ends.After(now) {
			r := busy[0]
			busy = busy[1:]
			if !r.taken {
				p.refuse(now, r.with, r.asked, 0)
				refused++
				continue
			}
			p.accept(now, r.with, true)
			if events--; events == 0 {
				return now.Sub(start), refused
			}
		}
	}
}

func seconds(s float64) func(float64) time.Duration {
	return func(float64) time.Duration { return time.Duration(s * float64(time.Second)) }
}

// TestPaceFindsLimit: of 1,500 events to a receiver that takes ten a second, all are taken within
// 1.2 times the time that this needs.
func TestPaceFindsLimit(t *testing.T) {
	t.Parallel()
	date := func(at float64) time.Duration {
		return max(leastRetryAfter, time.Duration((math.Floor(at+1.37)-at-0.37)*float64(time.Second)))
	}
	for name, receiver := range map[string]func() limiter{
		"bucket of 1":    func() limiter { return &bucket{rate: 10, size: 1, tokens: 1} },
		"bucket of 2":    func() limiter { return &bucket{rate: 10, size: 2, tokens: 2} },
		"bucket of 10":   func() limiter { return &bucket{rate: 10, size: 10, tokens: 10} },
		"bucket of 100":  func() limiter { return &bucket{rate: 10, size: 100, tokens: 100} },
		"fixed window":   func() limiter { return &fixedWindow{most: 10, length: 1} },
		"sliding window": func() limiter { return &slidingWindow{most: 10} },
		"600 a minute":   func() limiter { return &fixedWindow{most: 600, length: 60} },
	} {
		for header, asked := range map[string]func(float64) time.Duration{
			"1": seconds(1), "0": seconds(leastRetryAfter.Seconds()), "a date": date,
		} {
			for _, workers := range []int{1, 16, 50} {
				took, refused := drive(receiver(), 1500, workers, asked)
				if took > 180*time.Second || refused > 300 {
					t.Errorf(
						"%s, Retry-After %s, %d at once: %s and %d refused, want at most 180s and 300", name, header, workers, took,
						refused,
					)
				}
			}
		}
	}
}

// TestPaceFollowsLimit: it speeds up when the limit is lifted, and asks again soon enough when a
// receiver that refused everything takes requests again.
func TestPaceFollowsLimit(t *testing.T) {
	t.Parallel()
	ten, closed, free := &bucket{rate: 10, size: 10, tokens: 10}, &everyNth{n: 1}, &bucket{
		rate: 1e6, size: 1e6, tokens: 1e6,
	}
	if took, _ := drive(until{60, ten, free}, 10_000, 16, seconds(1)); took > 2*time.Minute {
		t.Errorf("a minute after the limit was lifted not all are sent: it took %s", took)
	}
	if took, refused := drive(until{600, closed, free}, 10_000, 16, seconds(1)); took > 11*time.Minute || refused > 60 {
		t.Errorf(
			"a receiver that was closed for 10m has all after %s and %d refusals, want at most 11m and 60", took, refused,
		)
	}
}

// TestPaceIgnoresRefusalsAtAnyRate: a receiver that refuses one request of 30 whatever the rate,
// as one bad instance of several does, isn't slowed down beyond the rests that it asks for.
func TestPaceIgnoresRefusalsAtAnyRate(t *testing.T) {
	t.Parallel()
	if took, refused := drive(&everyNth{n: 30}, 2000, 16, seconds(1)); took > 100*time.Second {
		t.Errorf("it took %s with %d refusals, want at most 100s", took, refused)
	}
}

func TestRestsDoubleUpToTheLimit(t *testing.T) {
	for longest, want := range map[time.Duration]time.Duration{
		0: maxProbeInterval, time.Hour: maxProbeInterval, 3 * time.Second: 3 * time.Second, leastRetryAfter: minRest,
	} {
		var p pace
		var rest time.Duration
		now := time.Now()
		for range 10 {
			rest = p.refuse(now, p.begin(now, 1, 0), leastRetryAfter, longest)
			now = now.Add(rest)
		}
		if rest != want {
			t.Errorf("with a limit of %s the last rest is %s, want %s", longest, rest, want)
		}
	}
}

// TestBatchNeedsOnePermit: the pace counts requests, so what shares one begins at once.
func TestBatchNeedsOnePermit(t *testing.T) {
	var p pace
	// After two refusals in a row, one request begins for each rest of a second.
	p.refuse(start.Add(-2*time.Second), permit{}, 0, 0)
	p.refuse(start.Add(-time.Second), p.begin(start.Add(-time.Second), 1, 0), time.Second, 0)
	var got []int
	for now := start; len(got) < 12; p.begin(now, 5, 10*time.Millisecond) {
		now = now.Add(p.wait(now))
		got = append(got, int(now.Sub(start)/time.Second))
	}
	if want := []int{0, 0, 0, 0, 0, 1, 1, 1, 1, 1, 2, 2}; !slices.Equal(got, want) {
		t.Errorf("deliveries begin after %v seconds, want %v", got, want)
	}
}

func TestQuietTimeIsNotTakenForARateLimit(t *testing.T) {
	t.Parallel()
	var p pace
	now := start
	for range 2 {
		p.refuse(now, p.begin(now, 1, 0), time.Second, 0)
		now = now.Add(time.Second)
		p.accept(now, p.begin(now, 1, 0), true)
		if wait := p.wait(now); wait > time.Second {
			t.Errorf("the next request waits for %s", wait)
		}
		now = now.Add(time.Minute)
	}
}
