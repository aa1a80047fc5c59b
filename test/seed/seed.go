// Package seed makes the random choices of tests repeatable. The seed is 1, unless CDC_RELAY_TEST_SEED has another one.
package seed

import (
	"cmp"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
)

// Value returns the seed of this run.
func Value(t testing.TB) uint64 {
	t.Helper()
	value, err := strconv.ParseUint(cmp.Or(os.Getenv("CDC_RELAY_TEST_SEED"), "1"), 10, 64)
	if err != nil {
		t.Fatalf("CDC_RELAY_TEST_SEED: %v", err)
	}
	return value
}

// Random returns a generator that is safe for concurrent use. Goroutines that share one get its numbers in the order of
// their calls, so give each its own stream if its choices must repeat.
func Random(t testing.TB, stream int) *rand.Rand {
	t.Helper()
	return rand.New(&lockedSource{source: rand.NewPCG(Value(t), uint64(stream))})
}

type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}
