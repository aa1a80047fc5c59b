package access

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// clock is a time that passes only while a caller waits.
type clock struct{ at time.Time }

func (c *clock) now() time.Time                          { return c.at }
func (c *clock) wait(_ context.Context, d time.Duration) { c.at = c.at.Add(d) }

func startClock() *clock { return &clock{at: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)} }

func guardAt(c *clock, token, readToken string) *Guard {
	tokens := []Token{{Name: "ada", Role: Admin, Secret: token}, {Name: "bob", Role: Read, Secret: readToken}}
	credentials := func() Credentials { return Credentials{Tokens: tokens} }
	return NewGuard(Options{Credentials: credentials, Now: c.now, Wait: c.wait})
}

// bearer is the role of a token from an address, and how long the answer took.
func bearer(g *Guard, c *clock, from, token string) (Role, time.Duration) {
	r := httptest.NewRequest(http.MethodGet, "/api/v1/overview", nil)
	r.RemoteAddr = from
	r.Header.Set("Authorization", "Bearer "+token)
	began := c.at
	return g.Client(r).Role, c.at.Sub(began)
}

// TestGuessingIsSlow: a thousand wrong tokens take a quarter of an hour, and the right one among them is found no
// sooner than a wrong one is refused.
func TestGuessingIsSlow(t *testing.T) {
	t.Parallel()
	c := startClock()
	a := guardAt(c, "the operators' token", "the readers' token")
	began := c.at
	for i := range 1000 {
		if got, _ := bearer(a, c, "192.0.2.1:5000", fmt.Sprint("guess ", i)); got != "" {
			t.Fatal("a guess is accepted")
		}
	}
	if took := c.at.Sub(began); took < 15*time.Minute {
		t.Errorf("1000 guesses take %s", took)
	}
	_, wrong := bearer(a, c, "192.0.2.1:5000", "another guess")
	got, right := bearer(a, c, "192.0.2.1:5001", "the operators' token")
	if got != Admin || right < wrong/2 || right > maxDelay {
		t.Errorf("the right token gives the role %q after %s, a wrong one is refused after %s", got, right, wrong)
	}
	if got, delay := bearer(a, c, "192.0.2.2:5000", "the readers' token"); got != Read || delay != 0 {
		t.Errorf("another address waits %s for the role %q", delay, got)
	}
	c.at = c.at.Add(time.Minute)
	if _, delay := bearer(a, c, "192.0.2.1:5000", "the operators' token"); delay != 0 {
		t.Errorf("a minute after the attack the right token waits %s", delay)
	}
}

func TestSimultaneousGuessesAreDelayed(t *testing.T) {
	t.Parallel()
	c := startClock()
	g := newGuessDelay(c.now, c.wait)
	from := networkOf(&http.Request{RemoteAddr: "[2001:db8::1]:80"})
	if other := networkOf(&http.Request{RemoteAddr: "[2001:db8::2:3]:80"}); other != from {
		t.Errorf("%s and %s are one network", from, other)
	}
	undelayed := 0
	for range 1000 {
		if g.note(from, false) == 0 {
			undelayed++
		}
	}
	if undelayed > freeGuesses+1 || g.note(from, true) != maxDelay {
		t.Errorf("%d guesses are answered at once, and then one after %s", undelayed, g.note(from, true))
	}
}

func TestDistributedGuessingIsSlowAndSparesKnownAddresses(t *testing.T) {
	t.Parallel()
	c := startClock()
	a := guardAt(c, "the operators' token", "another")
	if _, delay := bearer(a, c, "192.0.2.1:1", "the operators' token"); delay != 0 {
		t.Errorf("the first request waits %s", delay)
	}
	for i := range 2 * maxAddresses {
		a.delay.note(networkOf(&http.Request{RemoteAddr: fmt.Sprintf("10.%d.%d.%d:1", i>>16, i>>8&255, i&255)}), false)
	}
	if n := len(a.delay.addresses); n > maxAddresses {
		t.Errorf("%d addresses are kept", n)
	}
	if _, delay := bearer(a, c, "192.0.2.1:1", "the operators' token"); delay != 0 {
		t.Errorf("an address that had the right token before waits %s", delay)
	}
	if got, delay := bearer(a, c, "198.51.100.1:1", "a guess"); got != "" || delay != maxDelay {
		t.Errorf("a new address' guess waits %s", delay)
	}
	if got, delay := bearer(a, c, "198.51.100.2:1", "the operators' token"); got != Admin || delay > maxDelay {
		t.Errorf("a new address with the right token gets the role %q after %s", got, delay)
	}
}

func TestCancellingARequestDoesNotShortenItsDelay(t *testing.T) {
	t.Parallel()
	waited := false
	g := newGuessDelay(startClock().now, func(ctx context.Context, _ time.Duration) { waited = ctx.Err() == nil })
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range 2 * freeGuesses {
		g.answer(httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil), false)
	}
	if !waited {
		t.Error("the guesses are answered at once")
	}
}
