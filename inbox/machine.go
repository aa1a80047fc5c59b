package inbox

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/tidwall/gjson"
)

// Machine defines which events change the state of an entity. An event that comes too early is deferred, an
// event whose transition the entity has passed is stale, and an event that can't become possible is rejected.
type Machine struct {
	Name        string
	Partners    []string // The machine judges the events of these partners, or of all if there are none.
	States      []string
	Initial     string
	Final       []string
	Transitions []Transition
}

// Transition is a change from one of some states to another.
type Transition struct {
	// Event is an event type, or a type and the payload's "action" joined by a colon, as in pull_request:opened.
	Event string
	From  []string
	To    string
}

// stale is a machine's verdict on an event whose transition the entity has passed.
const stale Verdict = "STALE"

// check returns an error if the machine is incomplete or contradicts itself.
func (m Machine) check() error {
	if m.Name == "" || m.Initial == "" || len(m.Transitions) == 0 {
		return fmt.Errorf("machine %q: name, initial and transitions are needed", m.Name)
	}
	known := func(what string, states ...string) error {
		for _, state := range states {
			if !slices.Contains(m.States, state) {
				return fmt.Errorf("machine %s: %s %q is not one of its states", m.Name, what, state)
			}
		}
		return nil
	}
	if err := cmp.Or(known("initial", m.Initial), known("final", m.Final...)); err != nil {
		return err
	}
	for _, t := range m.Transitions {
		if t.Event == "" || len(t.From) == 0 {
			return fmt.Errorf("machine %s: a transition needs event and from", m.Name)
		}
		if err := known("the state of transition "+t.Event, append([]string{t.To}, t.From...)...); err != nil {
			return err
		}
		for _, from := range t.From {
			if slices.Contains(m.Final, from) {
				return fmt.Errorf("machine %s: transition %s leaves the final state %s", m.Name, t.Event, from)
			}
		}
	}
	return nil
}

// reaches reports whether transitions lead from one state to another.
func (m Machine) reaches(from, to string) bool {
	reached := []string{from}
	for i := 0; i < len(reached); i++ {
		for _, t := range m.Transitions {
			if !slices.Contains(t.From, reached[i]) {
				continue
			}
			if t.To == to {
				return true
			}
			if !slices.Contains(reached, t.To) {
				reached = append(reached, t.To)
			}
		}
	}
	return false
}

// match returns the name under which the transitions list an event, and whether they do. Some providers, such as
// GitHub, send only the kind of object as the type, and what happened to it as "action".
func (m Machine) match(e Event) (name string, matched bool) {
	lists := func(name string) bool {
		return slices.ContainsFunc(m.Transitions, func(t Transition) bool { return t.Event == name })
	}
	// A dot matches no action: entities that such a transition has never moved would wait for their first event. It
	// only makes the warning name the form with a colon.
	isTypeWithAction := func(t Transition) bool {
		return strings.HasPrefix(t.Event, e.Type+":") || strings.HasPrefix(t.Event, e.Type+".")
	}
	if slices.ContainsFunc(m.Transitions, isTypeWithAction) {
		if action := gjson.GetBytes(e.Payload, "action"); action.Type == gjson.String {
			if name = e.Type + ":" + action.Str; lists(name) || !lists(e.Type) {
				return name, lists(name)
			}
		}
	}
	return e.Type, lists(e.Type)
}

// judge returns the verdict on an event of an entity in a state, and the new state if the event applies.
func (m Machine) judge(state, event string) (answer Answer, to string) {
	comesLater, isPast, isRepeat := false, false, false
	for _, t := range m.Transitions {
		if t.Event != event {
			continue
		}
		if slices.Contains(t.From, state) {
			return Answer{Verdict: Applied}, t.To
		}
		comesLater = comesLater || slices.ContainsFunc(t.From, func(from string) bool { return m.reaches(state, from) })
		isPast = isPast || t.To == state || m.reaches(t.To, state)
		isRepeat = isRepeat || t.To == state
	}
	switch {
	case comesLater && isRepeat:
		return Answer{TooEarly, fmt.Sprintf("the entity is still %s, which has no transition to itself", state)}, ""
	case comesLater:
		return Answer{TooEarly, fmt.Sprintf("the entity is still %s", state)}, ""
	case isPast:
		return Answer{stale, fmt.Sprintf("the entity is %s already", state)}, ""
	}
	return Answer{Rejected, fmt.Sprintf("no transition leads from %s to a state in which %s applies", state, event)}, ""
}

// MissingLoops returns the transitions from a state to itself that are needed if the events of a cycle can repeat.
// Without one for "failed", the events "failed, failed, paid" are applied as "failed, paid, failed".
func (m Machine) MissingLoops() (loops []Transition) {
	for _, t := range m.Transitions {
		repeated, _ := m.judge(t.To, t.Event)
		isListed := slices.ContainsFunc(loops, func(l Transition) bool { return l.Event == t.Event && l.To == t.To })
		if repeated.Verdict == TooEarly && !isListed {
			loops = append(loops, Transition{Event: t.Event, From: []string{t.To}, To: t.To})
		}
	}
	return loops
}

// unmatchedTypes has the partners and warnings that were logged. The zero value is empty.
type unmatchedTypes struct {
	mu     sync.Mutex
	logged map[[2]string]bool
}

// maxUnmatchedTypes bounds memory and log, because partners choose the types.
const maxUnmatchedTypes = 1000

// add reports whether a warning is new for a partner.
func (u *unmatchedTypes) add(partner, warning string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	key := [2]string{partner, warning}
	if u.logged[key] || len(u.logged) == maxUnmatchedTypes {
		return false
	}
	if u.logged == nil {
		u.logged = make(map[[2]string]bool)
	}
	u.logged[key] = true
	return true
}

// warnOfUnmatched logs the first event of each partner and type that has bypassed its machine.
func (p *Processor) warnOfUnmatched(c claim) {
	if c.noTransition != "" && p.unmatched.add(c.Partner, c.noTransition) {
		p.o.Log.Warn().Str("event_id", c.ID).Str("partner", c.Partner).Str("reason", c.noTransition).
			Str("hint", "if the order of these events matters, add a transition or correct the partner's event_type").
			Msg("an inbound event matches no transition; events of its type are processed in any state")
	}
}
