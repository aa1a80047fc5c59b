// Package days plays ordinary days with this program and with the last two releases, and fails if this program is
// clearly worse than the better release. A rule that helps in rare trouble must not spoil a deploy or a burst.
//
// Each day is one site with one incident, or one repair with one trouble. The three programs play it at the same time,
// each with a server of its own, so a busy machine slows all alike. The intervals are the real ones.
package days

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cdc-relay/cdc-relay/test/built"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/released"
)

var thisProgram string

func TestMain(m *testing.M) { os.Exit(built.Main(&thisProgram, func() int { return database.Run(m) })) }

// day is played once with each program.
type day struct {
	name string
	play func(*installation)
}

// program is this program or a release.
type program struct {
	version, path string
	rules         string // the file with its alert rules
}

func TestDays(t *testing.T) {
	const rules = "deploy/prometheus/alerts.yaml"
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	programs := []program{{"this", thisProgram, filepath.Join(root, rules)}}
	for _, r := range slices.Backward(released.All[len(released.All)-2:]) {
		programs = append(programs, program{r.Version, r.Program(t), filepath.Join(r.Source(t), rules)})
	}
	// At most so many days run at a time. A relay's days need far more of the cores than the others.
	var playing sync.WaitGroup
	playing.Go(func() { playAll(t, programs, relayDays(), 3) })
	playing.Go(func() { playAll(t, programs, slices.Concat(inboxDays(), repairDays()), 5) })
	playing.Wait()
}

func playAll(t *testing.T, programs []program, days []day, atOnce int) {
	var playing errgroup.Group
	playing.SetLimit(atOnce)
	for _, d := range days {
		playing.Go(func() error {
			t.Run(d.name, func(t *testing.T) {
				awaitIdleCores(t)
				if results := playWithEach(t, programs, d); !t.Failed() {
					compare(t, d.name, results[0], results[1:])
				}
			})
			return nil
		})
	}
	_ = playing.Wait() // t has the failures.
}

// headStart is how far both other programs must be ahead before a release is left out of a day.
const headStart = 15 * time.Second

// playWithEach returns a result for each program that has played the day to its end. The first program always does.
func playWithEach(t *testing.T, programs []program, d day) []*result {
	waiting, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	var playing sync.WaitGroup
	var finished atomic.Int32
	results := make([]*result, len(programs))
	for n, p := range programs {
		results[n] = &result{version: p.version, figures: make(map[figure]float64)}
		isLeftOut := func() bool { return n > 0 && waiting.Err() != nil }
		playing.Go(func() {
			t.Run(p.version, func(t *testing.T) { d.play(newInstallation(t, p, results[n], isLeftOut)) })
			if int(finished.Add(1)) == len(programs)-1 {
				time.AfterFunc(headStart, giveUp)
			}
		})
	}
	playing.Wait()
	return slices.DeleteFunc(results, func(r *result) bool { return r.isLeftOut })
}
