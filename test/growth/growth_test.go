// Package growth runs the same work at two sizes, and finds the statements that cost more for each event at the larger
// one. README.md describes it.
package growth

import (
	"cmp"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/built"
)

var program string

func TestMain(m *testing.M) { os.Exit(built.Main(&program, m.Run)) }

// statistics says what the planner knows of the tables.
type statistics int

const (
	fresh statistics = iota // taken before each phase
	empty                   // taken when the tables were empty
	stale                   // taken when all events of an earlier outage were delivered
)

// variant is a state of the database in which each scenario runs.
type variant struct {
	name        string
	statistics  statistics
	isPooled    bool // Behind PgBouncer, the relay prepares no statement.
	hasSnapshot bool // An old snapshot keeps all versions of rows.
}

var variants = []variant{
	{name: "fresh-direct", statistics: fresh},
	{name: "fresh-pooled", statistics: fresh, isPooled: true},
	{name: "empty-direct", statistics: empty},
	{name: "empty-pooled", statistics: empty, isPooled: true},
	{name: "stale-direct", statistics: stale},
	{name: "stale-pooled", statistics: stale, isPooled: true},
	{name: "snapshot", statistics: fresh, hasSnapshot: true},
}

// factor is how many times as large the second run is.
const factor = 10

func TestGrowth(t *testing.T) {
	size, err := strconv.Atoi(cmp.Or(os.Getenv("CDC_RELAY_GROWTH_SIZE"), "1000"))
	if err != nil {
		t.Fatalf("CDC_RELAY_GROWTH_SIZE: %v", err)
	}
	var listed usage
	var played atomic.Int64
	t.Cleanup(func() {
		if int(played.Load()) == len(scenarios)*len(variants) {
			listed.check(t)
		}
	})
	for _, s := range scenarios {
		for _, v := range variants {
			name := s.name + "/" + v.name
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				small, large := playBoth(t, v, size, func(r *run) { r.play(s) })
				for i := range min(len(small), len(large)) {
					compare(t, name, small[i], large[i])
				}
				for _, p := range slices.Concat(small, large) {
					for statement := range p.costs {
						listed.note(statement, name+"/"+p.name)
					}
				}
				played.Add(1)
			})
		}
	}
}

// playBoth plays the smaller and the larger run at the same time.
func playBoth(t *testing.T, v variant, size int, play func(*run)) (small, large []phase) {
	var runs sync.WaitGroup
	runs.Go(func() { t.Run("small", func(t *testing.T) { play(newRun(t, v, size, &small)) }) })
	runs.Go(func() { t.Run("large", func(t *testing.T) { play(newRun(t, v, factor*size, &large)) }) })
	runs.Wait()
	return small, large
}
