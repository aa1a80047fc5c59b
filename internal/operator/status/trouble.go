package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/operator/alert"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// Stage says how certain a trouble is. Each stage above Absent keeps an open alert open. The numbers are stored.
type Stage int

// The stages.
const (
	Absent   Stage = iota
	Possible       // The trouble is not known to be over. For example, a new leader has not tried the destination yet.
	Present        // status shows the trouble.
	Due            // The trouble also opens an alert.
)

// StageIf returns Due if a trouble has lasted for its delay, and otherwise Possible.
func StageIf(isDue bool) Stage {
	if isDue {
		return Due
	}
	return Possible
}

// Symptom is a lasting condition as a part of a relay reports it.
type Symptom struct {
	alert.Notice
	Stage Stage `json:"stage"`
	Count int   `json:"count,omitempty"`
	// Causes identify the parts of the condition, such as the jobs that are overdue. A further cause is alerted again.
	Causes []string `json:"causes,omitempty"`
	// Began is since when events may have been missed, if configs differ.
	Began time.Time `json:"began,omitzero"`
}

// Trouble is a lasting condition, with the finding of status and the content of the alert.
type Trouble struct {
	Symptom
	Finding Finding
	Behind  Seconds // 0 unless the trouble is lateness
	// Patience is how long a process must have had the trouble before it opens the alert. A relay that starts with old
	// events then gets the time to catch up.
	Patience time.Duration
	// CoveredBy lists the alerts that have the cause. While one of them is open, the trouble opens none of its own.
	CoveredBy []alert.Key

	isRecalled  bool // The finding is shown at any stage.
	isOnlyAlert bool // The finding is never shown.
}

// outageAfter is longer than most receivers and handlers need to restart.
const outageAfter = 2 * time.Minute

// troubles returns the lasting conditions that the processes have in memory. all is the sum of their figures.
func (s Snapshot) troubles(all Live) map[alert.Key]Trouble {
	now := s.Now
	var found []Trouble
	for _, s := range append(all.Symptoms, differences(s.Processes)...) {
		found = append(found, Trouble{Symptom: s, Finding: s.finding()})
	}
	for _, s := range all.Slots {
		found = append(found, s.lateness(all))
	}
	for _, d := range all.Destinations {
		found = append(append(found, d.outages(now)...), d.lateness(all, now))
	}
	for _, p := range all.Partners {
		found = append(found, p.lateness(), p.outage(now), p.refusals(now))
	}
	found = append(found, all.unrepairedTroubles(now)...)
	troubles := make(map[alert.Key]Trouble)
	for _, t := range found {
		if known := troubles[t.Key()]; t.Stage > known.Stage || t.isRecalled && known.Stage < Present {
			t.Stage = max(t.Stage, known.Stage)
			troubles[t.Key()] = t
		}
	}
	return troubles
}

// troubleFindings returns the findings of the troubles, and of the targets that their alerts don't reach.
func (s Snapshot) troubleFindings(troubles map[alert.Key]Trouble) (found []Finding) {
	for _, t := range troubles {
		// The conditions have the outages. A heartbeat can be seconds ahead of the saved health, or behind it.
		if t.Kind != alert.Down && !t.isOnlyAlert && (t.Stage >= Present || t.isRecalled) {
			found = append(found, t.Finding)
		}
	}
	slices.SortFunc(found, func(a, b Finding) int { return cmp.Compare(a.Sentence, b.Sentence) })
	for _, symptom := range unloaded(s.tables.static, s.Processes) {
		found = append(found, symptom.finding())
	}
	for _, i := range s.Processes {
		for _, r := range i.Live.AlertTargets {
			found = append(found, Finding{
				Level: Warning, Sentence: fmt.Sprintf("Alerts don't reach %s: %s", r.Target, r.Error),
				NextStep: "To repair that, " + r.Hint, Command: "cdc-relay alert test", subject: r.Target,
			})
		}
	}
	return found
}

// addUp adds up the figures of all processes. A standby sends nothing, so its destinations don't count.
func addUp(processes []Instance) (all Live) {
	for _, p := range processes {
		if len(p.Live.Slots) == 0 {
			p.Live.Destinations = nil
		}
		all.Add(p.Live)
	}
	return all
}

// IsWatched reports whether the processes would know of a trouble of a kind. Otherwise its absence proves nothing.
func IsWatched(processes []Instance, kind alert.Kind) bool {
	switch {
	case kind == alert.UnrepairedLetters:
		return slices.ContainsFunc(processes, func(p Instance) bool { return p.Live.NewDeadLetters != nil })
	case kind == alert.UnrepairedInbound:
		return slices.ContainsFunc(processes, func(p Instance) bool { return p.Live.NewQuarantined != nil })
	case kind == alert.Unsafe:
		return !slices.ContainsFunc(processes, func(p Instance) bool { return !p.Live.KnowsHazards })
	case kind.IsAboutInbox():
		return slices.ContainsFunc(processes, func(p Instance) bool { return len(p.Live.Partners) > 0 })
	}
	watched, shards := make(map[string]bool), 1
	for _, p := range processes {
		for _, s := range p.Live.Slots {
			if s.IsWatched {
				watched[s.Name], shards = true, max(shards, s.Shards)
			}
		}
	}
	return len(watched) >= shards
}

func (s Symptom) finding() Finding {
	switch s.Kind {
	case alert.Stalled, alert.NotReady:
		return streamFinding(Critical, fmt.Sprintf("Slot %s is stalled: %s", s.Subject, s.Reason)).about("slot " + s.Subject)
	case alert.Foreign:
		return s.foreignFinding()
	case alert.ConfigsDiffer:
		return s.differenceFinding()
	case alert.Unsafe:
		return s.hazardFinding()
	case alert.UnknownVersion:
		return Finding{
			Level: Critical, Sentence: human.Capital(s.Reason), NextStep: "Add it to payload_versions, and reload",
			Command: "cdc-relay reload", subject: string(s.Kind),
		}
	case alert.Invalid:
		return destinationFinding(Critical, s.Subject, s.Subject+" gets no events: "+s.Reason, "Correct its definition")
	case alert.Waiting:
		return streamFinding(Warning, fmt.Sprintf("Table %s can't be added as an outbox: %s", s.Subject, s.Reason))
	case alert.Unmarked:
		return streamFinding(Warning, "Delivered rows of "+s.Subject+" can't be marked as processed").about("marks")
	}
	return streamFinding(Warning, fmt.Sprintf("In slot %s, %s", s.Subject, s.Reason)).about(string(s.Kind))
}

func destinationFinding(level Level, name, sentence, next string) Finding {
	return Finding{
		Level: level, Destination: name, Sentence: sentence, Step: StepInspect, NextStep: next,
		Command: "cdc-relay destination show " + terminal.Argument(name), subject: "destination " + name,
	}
}

// outageKeys returns the alerts about an outage that concerns a destination.
func (d LiveDestination) outageKeys() []alert.Key {
	return []alert.Key{{Kind: alert.Down, Subject: d.Name}, serviceKey(outbox.Proxy), serviceKey(outbox.Resolver)}
}

func serviceKey(service outbox.Service) alert.Key {
	return alert.Key{Kind: alert.Down, Subject: "the relay's " + string(service)}
}

// outages returns the outage of a static destination, or of the relay's own proxy or resolver. An outage uses up no
// attempts, so the first dead letter would come a day later. The outage of a dynamic destination is reported to its
// customer instead.
func (d LiveDestination) outages(now time.Time) (found []Trouble) {
	key := alert.Key{Kind: alert.Down, Subject: d.Name}
	switch {
	case d.FlowState == string(Paused):
		return nil
	case d.CutOffBy != "":
		key = serviceKey(d.CutOffBy)
	case d.Dynamic:
		return nil
	case d.DownSince.IsZero() && d.IsUnproven:
		for _, key := range d.outageKeys() {
			found = append(found, newTrouble(key, Possible, Finding{}))
		}
		return found
	case d.DownSince.IsZero():
		return nil
	}
	down := now.Sub(d.DownSince)
	t := newTrouble(key, StageIf(down >= tempo.Scale(outageAfter)),
		destinationFinding(Critical, d.Name, fmt.Sprintf("%s has been down for %s", d.Name, human.Age(down)),
			"Check the receiver"))
	t.Reason = d.Summary()
	return []Trouble{t}
}

// newTrouble returns a trouble whose alert has the sentence of its finding.
func newTrouble(key alert.Key, stage Stage, f Finding) Trouble {
	notice := alert.Notice{Kind: key.Kind, Subject: key.Subject, Reason: f.Sentence}
	return Trouble{Notice: notice, Stage: stage, Finding: f}
}
