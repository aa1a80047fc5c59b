package lifecycle

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/production"
)

// episode plays one sequence. Only its own goroutine uses it.
type episode struct {
	*run
	ctx      context.Context
	dir      string
	log      *journal
	history  *history
	receiver *receiver
	writer   *writer
	cluster  *cluster
	cleanups []func()

	before, state state  // without and with the effect of the current action
	action        string // the name of the current one
	hadNoEffect   bool   // the current action found nothing to act on

	relay     deployment // the newest; nil while none runs
	processes int        // how many were started
	replays   replays
	crashed   bool     // since a kill or a restore, some slot may not have connected
	slotMove  slotMove // that the relay may not have noticed yet
}

// violation is a broken rule. As the value of a panic, it ends an episode that can't go on.
type violation struct {
	rule   rule
	detail string
}

// failure is a failed episode. It doesn't end the test, which may go on or shrink the sequence.
type failure struct {
	violations []violation // the first of each rule
	steps      sequence    // that were played
	log        string
}

func breaks(violations []violation, broken rule) bool {
	return slices.ContainsFunc(violations, func(v violation) bool { return v.rule == broken })
}

// play returns nil if the sequence breaks no rule.
func (r *run) play(steps sequence) (failed *failure) {
	e := &episode{run: r, ctx: r.t.Context(), log: &journal{}, state: newState()}
	e.history = &history{duplicates: make(map[string]string), from: e.state, to: e.state}
	played := 0
	defer func() {
		cause := recover()
		e.beginFault(production.Kill) // The cleanups kill one process after the other.
		for _, cleanup := range slices.Backward(e.cleanups) {
			cleanup()
		}
		violations := e.history.allViolations()
		switch last := cause.(type) {
		case nil:
		case violation:
			violations = append(violations, last)
		default:
			panic(cause)
		}
		if len(violations) > 0 {
			failed = &failure{violations, steps[:max(played, steps.untilInstalled())], e.log.String()}
		}
	}()
	e.begin()
	for _, a := range steps {
		played++
		e.step(a)
		if !e.hadNoEffect {
			r.mu.Lock()
			r.reached[a.name]++
			r.mu.Unlock()
		}
	}
	e.finish()
	return nil
}

func (e *episode) begin() {
	var err error
	e.dir, err = os.MkdirTemp("", "cdc-relay-lifecycle-")
	e.must(err)
	e.onExit(func() { os.RemoveAll(e.dir) })
	e.receiver = newReceiver(e.history, e.log)
	e.onExit(e.receiver.server.Close)
	e.writer = &writer{history: e.history}
	e.startCluster()
	writing, stop := context.WithCancel(e.ctx)
	var running sync.WaitGroup
	running.Go(func() { e.writer.run(writing) })
	e.onExit(func() {
		stop()
		running.Wait()
	})
}

func (e *episode) onExit(cleanup func()) { e.cleanups = append(e.cleanups, cleanup) }

// step performs an action, and lets the application write in the state that follows.
func (e *episode) step(a action) {
	e.log.printf("=== %s, before event %d", a.name, e.history.count())
	e.before, e.state, e.hadNoEffect = e.state, a.after(e.state), false
	e.expect(e.before, e.state)
	e.perform(a)
	if a.theme == setup {
		return
	}
	e.createTables()
	e.expect(e.state, e.state)
	e.awaitWrites()
	e.checkMarks()
}

// perform lets events stand still during an action, unless that only waits.
func (e *episode) perform(a action) {
	e.action = a.name
	if a.do == nil {
		return
	}
	if !a.onlyWaits {
		defer e.beginFault(production.Orderly)()
	}
	a.do(e)
}

// expect sets where the application writes, and what its events are owed, for the time between two states.
func (e *episode) expect(from, to state) {
	e.writer.hold(func() {
		e.history.expect(from, to)
		e.writer.outboxes, e.writer.secondTenant = nil, from.secondTenant
		e.writer.zone, e.writer.partition = from.zone, from.newestPartition
		for k := range kinds {
			needsInit := k == standard || k == messages // it creates the table and the function
			isThere := from.installed || !needsInit && e.cluster.tables[k.table(acme)]
			if isThere && from.stages[k] != absent && to.stages[k] != absent {
				e.writer.outboxes = append(e.writer.outboxes, k)
			}
		}
	})
}

// finish deploys the config file and repairs the receivers. After that, nothing may be missing.
func (e *episode) finish() {
	e.log.printf("=== the end of the sequence")
	if !e.state.isDeployed() {
		e.stepIfPossible("restart")
	}
	e.stepIfPossible("start", "heal:billing", "heal:customer", "resume:billing", "resume:customer")
	if e.state.needsTime {
		e.stepIfPossible("linger")
	}
	e.catchUp()
	e.checkInbox()
	e.writer.hold(func() { e.writer.outboxes = nil })
	e.repeatInterruptedReplays()
	e.awaitAllEvents()
	e.prefer(func() bool { return !e.isReplaying() }) // a recovery that owes nothing can still send too much
	e.checkHealth()
	e.checkAlertsEnd()
}

func (e *episode) stepIfPossible(names ...string) {
	for _, name := range names {
		if a := e.actions[e.actions.index(name)]; a.when(e.state) {
			e.step(a)
		}
	}
}

func (e *episode) fail(broken rule, format string, args ...any) {
	panic(violation{rule: broken, detail: fmt.Sprintf(format, args...)})
}

func (e *episode) must(err error) {
	if err != nil {
		e.fail(ruleHarness, "%v", err)
	}
}

// checkHealth checks that events flow, and ends the episode if a process has exited by itself.
func (e *episode) checkHealth() {
	e.checkFlow(e.history.count())
	for _, p := range e.relay {
		if p.HasExited() {
			e.fail(ruleRuns, "%s", p.describeExit())
		}
	}
}

// poll reports whether a condition became true in time.
func (e *episode) poll(limit time.Duration, condition func() bool) bool {
	return await.Poll(limit, func() bool {
		met := condition()
		e.checkHealth()
		return met
	})
}

func (e *episode) await(broken rule, what string, condition func() bool) {
	if !e.poll(e.patience, condition) {
		e.fail(broken, "waited %s for %s", e.patience, what)
	}
}

// prefer waits a short while for a condition that makes an action more telling, but that nothing promises.
func (e *episode) prefer(condition func() bool) bool { return e.poll(5*time.Second, condition) }

// journal is the log of an episode: its actions, the output of the program, and the requests.
type journal struct {
	mu   sync.Mutex
	text strings.Builder
}

func (j *journal) printf(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	fmt.Fprintln(&j.text, time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.String()
}
