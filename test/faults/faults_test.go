// Package faults puts a fault at each statement that the program sends to Postgres. Afterwards the guarantees must
// hold, and work must have gone on by itself (G14). README.md describes how to run it.
//
//	program ─► proxy ─► Postgres ◄─ application, checks
//	   └─► ledger (the receiver)
//
// A first run of each scenario records its statements. The plan then repeats the scenarios with faults.
package faults

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/test/built"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/hurry"
	"github.com/cdc-relay/cdc-relay/test/released"
	"github.com/cdc-relay/cdc-relay/test/seed"
)

// The paths of the program under test, and of the release before it.
var program, previous string

func TestMain(m *testing.M) {
	hurry.Up()
	os.Exit(built.Main(&program, func() int { return database.Run(m) }))
}

func isRealTime() bool { return os.Getenv(tempo.Variable) == "1" }

func isPooled() bool { return os.Getenv("CDC_RELAY_TEST_PGBOUNCER") != "" }

// selectionVariable has a key of selections, or the faults of one run as a failure prints them.
const selectionVariable = "CDC_RELAY_FAULTS"

var selections = map[string]func(fault) bool{
	"all":      func(fault) bool { return true },
	"commits":  func(f fault) bool { return f.statement.isCommit() && f.kind == dropReply },
	"silences": func(f fault) bool { return f.kind.effect == silences },
	"breaks":   func(f fault) bool { return f.kind.effect != silences },
}

// faultsPerRun is the most faults in one run. A run without faults costs about as much processor time as ten faults.
const faultsPerRun = 12

// runsAtOnce returns how many runs without and with silences two processors can carry. A run with silences mostly
// waits, but its relay works at the tempo meanwhile. With more runs, a reshard can take longer than patience.
func runsAtOnce() (busy, silent int) {
	if isRealTime() {
		return 4, 24
	}
	return 4, 10
}

func TestFaults(t *testing.T) {
	t.Parallel()
	previous = released.Previous().Program(t)
	selection := cmp.Or(os.Getenv(selectionVariable), "commits")
	selects, isKnown := selections[selection]
	if !isKnown {
		repeat(t, selection)
		return
	}
	oneIn, salt := number(t, "CDC_RELAY_FAULTS_ONE_IN", 1), seed.Value(t)
	p := newPlan(func(f fault) bool {
		return selects(f) && int(crc32.ChecksumIEEE(fmt.Append(nil, salt, f))>>8)%oneIn == 0
	}, min(number(t, "CDC_RELAY_FAULTS_PER_RUN", faultsPerRun), faultsPerRun))
	record(t, p)
	if t.Failed() {
		return
	}
	total := execute(t, p)
	t.Logf("%s%s", p.report(), total)
	if unreached := len(p.unreached()); unreached*5 > len(p.planned) || len(p.planned) == 0 {
		t.Errorf("%d of %d planned faults were not reached", unreached, len(p.planned))
	}
}

func number(t *testing.T, variable string, byDefault int) int {
	n, err := strconv.Atoi(cmp.Or(os.Getenv(variable), strconv.Itoa(byDefault)))
	if err != nil || n < 1 {
		t.Fatalf("%s is not a positive number", variable)
	}
	return n
}

// record plays each scenario without faults, and adds its statements to the plan.
func record(t *testing.T, p *plan) {
	var runs sync.WaitGroup
	for _, s := range scenarios {
		runs.Go(func() {
			t.Run("record-"+s.name, func(t *testing.T) {
				recording := &injector{}
				play(t, s, recording)
				p.add(s, recording)
			})
		})
	}
	runs.Wait()
}

// execute starts runs until the plan has no faults left that a scenario reaches.
func execute(t *testing.T, p *plan) *figures {
	var total figures
	var count atomic.Int64
	var workers sync.WaitGroup
	busyRuns, silentRuns := runsAtOnce()
	for worker := range busyRuns + silentRuns {
		isEligible := func(k kind) bool { return (k.effect == silences) == (worker >= busyRuns) }
		workers.Go(func() {
			for l := p.next(isEligible); l != nil && hasTime(t); l = p.next(isEligible) {
				in := &injector{choose: p.chooser(l.kind)}
				t.Run(fmt.Sprintf("%d-%s-%s", count.Add(1), l.scenario.name, l.kind.name), func(t *testing.T) {
					total.add(play(t, l.scenario, in))
				})
				p.finish(l, in)
			}
		})
	}
	workers.Wait()
	return &total
}

// hasTime reports whether another run can end before go test panics, which would leave the servers running.
func hasTime(t *testing.T) bool {
	deadline, isSet := t.Deadline()
	if isSet && time.Until(deadline) < patience+time.Minute {
		t.Error("-timeout leaves no time for another run")
		return false
	}
	return true
}

// repeat plays one run, whose faults are given as in "parking/close:1a2b3c4d,close:5e6f7a8b".
func repeat(t *testing.T, selection string) {
	name, list, _ := strings.Cut(selection, "/")
	index := slices.IndexFunc(scenarios, func(s scenario) bool { return s.name == name })
	var aims []aim
	for one := range strings.SplitSeq(list, ",") {
		kindName, id, _ := strings.Cut(one, ":")
		k := slices.IndexFunc(allKinds, func(k kind) bool { return k.name == kindName })
		if index < 0 || k < 0 {
			t.Fatalf("%s: %q is not all, commits, silences, breaks or SCENARIO/KIND:ID,…", selectionVariable, selection)
		}
		aims = append(aims, aim{allKinds[k], func(s statement) bool { return s.id() == id }})
	}
	t.Log(playAimed(t, scenarios[index], aims...).log)
}
