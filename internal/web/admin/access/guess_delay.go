package access

import (
	"context"
	"maps"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
)

const (
	freeGuesses    = 10              // One address may send so many wrong tokens without a delay.
	freeGuessesAll = 100             // This is the same for all addresses together.
	guessRate      = 1               // Afterwards one address may send so many per second.
	guessRateAll   = 10              // This is the same for all addresses together.
	maxDelay       = 2 * time.Second // An API client that shares its address with an attacker still works.
	// After a correct token, guesses from other addresses don't delay an address for this long.
	provenFor    = time.Hour
	maxAddresses = 10_000
)

// guessDelay slows down the guessing of tokens: while an address guesses, each of its answers is delayed. That holds
// for correct tokens too, or else an attacker would not wait for the answer. A correct token is never refused, since
// all clients behind a proxy have the same address. For that reason parallel guesses are not limited: an attacker could
// use up any limit, and so lock the operator out.
type guessDelay struct {
	now  func() time.Time
	wait func(context.Context, time.Duration)

	mu        sync.Mutex
	all       *rate.Limiter
	addresses map[netip.Prefix]*address
	sweptAt   time.Time
}

// address is the state of one IPv4 address or one IPv6 network.
type address struct {
	guesses *rate.Limiter
	proven  time.Time // It is the time of the latest correct token.
}

// delayOf returns how long an answer has to wait, and counts a wrong token. An attack is forgotten soon after its end,
// because no more are counted than cause the longest delay.
func delayOf(guesses *rate.Limiter, now time.Time, right bool) time.Duration {
	debt := max(0, -guesses.TokensAt(now))
	delay := min(maxDelay, time.Duration(debt/float64(guesses.Limit())*float64(time.Second)))
	if !right && delay < maxDelay {
		guesses.ReserveN(now, 1)
	}
	return delay
}

func newGuessDelay(now func() time.Time, wait func(context.Context, time.Duration)) *guessDelay {
	if wait == nil {
		wait = func(ctx context.Context, d time.Duration) { _ = backoff.Sleep(ctx, d) }
	}
	return &guessDelay{
		now: now, wait: wait, all: rate.NewLimiter(guessRateAll, freeGuessesAll), addresses: make(map[netip.Prefix]*address),
	}
}

// answer waits until a request with a token may be answered.
func (g *guessDelay) answer(r *http.Request, right bool) {
	if delay := g.note(networkOf(r), right); delay > 0 {
		// A client that closes its half of the connection cancels the request, and can still read the answer.
		g.wait(context.WithoutCancel(r.Context()), delay)
	}
}

// note counts a token, and returns the delay of its answer.
func (g *guessDelay) note(from netip.Prefix, right bool) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := g.now()
	delay := delayOf(g.all, now, right)
	a := g.addresses[from]
	if a == nil {
		if len(g.addresses) >= maxAddresses {
			g.sweep(now)
		}
		if len(g.addresses) >= maxAddresses {
			return delay // Only the guesses of all addresses count.
		}
		a = &address{guesses: rate.NewLimiter(guessRate, freeGuesses)}
		g.addresses[from] = a
	}
	own := delayOf(a.guesses, now, right)
	if now.Sub(a.proven) < provenFor {
		delay = 0
	}
	if right {
		a.proven = now
	}
	return max(own, delay)
}

// sweep forgets addresses that are treated like new ones. It takes a millisecond, during which every other request with
// a token waits, so it runs at most once a second.
func (g *guessDelay) sweep(now time.Time) {
	if now.Sub(g.sweptAt) < time.Second {
		return
	}
	g.sweptAt = now
	maps.DeleteFunc(g.addresses, func(_ netip.Prefix, a *address) bool {
		return a.guesses.TokensAt(now) >= freeGuesses && now.Sub(a.proven) >= provenFor
	})
}

// networkOf returns the address of a request. For IPv6 it is the network of 64 bits: one machine has all its addresses.
func networkOf(r *http.Request) netip.Prefix {
	ip := addressOf(r)
	bits := ip.BitLen()
	if ip.Is6() {
		bits = 64
	}
	network, _ := ip.Prefix(bits) // The number of bits fits.
	return network
}
