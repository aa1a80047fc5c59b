package chaos

import (
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/test/production"
)

// incident is a number of faults, after which the relays get the time to recover.
type incident struct {
	name   string
	faults []fault
}

// planRound returns a storm and some single faults, in a random order. In a storm, nearly every duplicate or standstill
// has a fault that explains it. A single fault shows what exactly it costs.
func (w *world) planRound() []incident {
	var storm []fault
	for _, f := range w.kindsOfFault() {
		storm = append(storm, slices.Repeat([]fault{f}, f.times)...)
	}
	shuffle(w.plan, storm)
	var round []incident
	for _, f := range slices.Concat(w.takeovers(), w.interruptions(), w.reshards(), storm[:2]) {
		round = append(round, incident{f.Name, []fault{f}})
	}
	// A restart ends the wait for a silent connection. So one comes last, and the relay has to notice it by itself.
	round = append(round, incident{"storm", append(storm, w.silence())})
	shuffle(w.plan, round)
	only := regexp.MustCompile(os.Getenv("CDC_RELAY_CHAOS_ONLY"))
	round = slices.DeleteFunc(round, func(in incident) bool { return !only.MatchString(in.name) })
	if len(round) == 0 {
		w.t.Fatalf("ONLY=%s selects no incident", only)
	}
	return round
}

func shuffle[T any](random *rand.Rand, all []T) {
	random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
}

// play gives the slow destinations a backlog, and injects the faults while it drains. An operator acts in between.
func (w *world) play(in incident) {
	var paused []string
	for _, r := range w.receivers() {
		if w.plan.IntN(2) == 0 {
			paused = append(paused, r.destination)
		}
	}
	steps := slices.Clone(in.faults)
	for _, action := range w.operatorActions() {
		if w.plan.IntN(2) == 0 {
			steps = slices.Insert(steps, w.plan.IntN(len(steps)+1), action)
		}
	}
	w.t.Logf("%s %s, after a pause of %v", time.Now().UTC().Format(time.TimeOnly), in.name, paused)
	w.incidents++
	w.changeEndpoint() // A backlog would delay the confirmation of the change.
	w.buildBacklog(paused)
	w.isStorm = len(in.faults) > 1
	if !w.isStorm {
		defer w.watchSingle(in.faults[0])()
	}
	w.injectAll(steps)
	w.awaitFlow()
}

// buildBacklog commits a bulk of events. They are parked for the paused destinations, and in memory for the others.
// Of three incidents, one adds an import, and one a burst of the hot aggregate.
func (w *world) buildBacklog(paused []string) {
	for _, destination := range paused {
		end := w.timeline.Begin(production.Fault{Name: "pause", Cost: production.Orderly, Destination: destination})
		defer end()
		w.mustOperate("destination", "pause", destination)
		defer w.mustOperate("destination", "resume", destination)
	}
	w.bulk.commit(w.t.Context(), bulkEvents)
	switch w.incidents % 3 {
	case 1:
		w.note("import")
		w.importer.commit(w.t.Context(), importEvents)
	case 2:
		w.note("burst of the hot aggregate")
		w.hot.commit(w.t.Context(), burstEvents)
	}
	w.runFor(time.Second)
}
