package admin

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
)

// tab leads to the rows of one state that match the filter.
type tab struct {
	State     string
	IsCurrent bool
	operator.QuickCount
}

// Figure returns the number of matching rows, such as "7" or "1,000+"; "" if it is unknown whether there are any.
func (t tab) Figure() string {
	switch {
	case !t.IsPartial:
		return human.Count(t.Matching)
	case t.Matching > 0:
		return human.Count(t.Matching) + "+"
	}
	return ""
}

// Rows returns a text such as "15 parked events".
func (t tab) Rows() string {
	if t.Figure() == "1" {
		return "1 " + nounOf(t.State)
	}
	return t.Figure() + " " + nounOf(t.State) + "s"
}

// nounOf returns the name of a row that has one of some states, such as "quarantined or deferred event".
func nounOf(states ...string) string {
	var words []string
	for _, state := range states {
		words = append(words, stateWord(state))
	}
	dead := stateWord(deadletter.Dead)
	switch {
	case slices.Equal(words, []string{dead}):
		return dead
	case slices.Contains(words, dead):
		return "event"
	}
	return strings.Join(words, " or ") + " event"
}

// Tabs returns a tab for each state.
func (d sectionData[T]) Tabs() (tabs []tab) {
	for _, state := range d.section.states {
		tabs = append(tabs, tab{state, slices.Contains(d.States, state), d.counts[state]})
	}
	return tabs
}

// Elsewhere returns the other tabs that have matching rows.
func (d sectionData[T]) Elsewhere() []tab {
	return slices.DeleteFunc(d.Tabs(), func(t tab) bool { return t.IsCurrent || t.Matching == 0 })
}

// WhyEmpty says why the list has no rows.
func (d sectionData[T]) WhyEmpty() string {
	var unfiltered tab
	for _, state := range d.States {
		unfiltered.Matching += d.counts[state].All
		unfiltered.IsPartial = unfiltered.IsPartial || d.counts[state].IsPartial
	}
	rows := nounOf(d.States...) + "s"
	switch figure := unfiltered.Figure(); {
	case d.IsContinued:
		return "No older " + rows + "."
	case figure == "" && d.IsFiltered("state", "status"):
		return "No " + rows + " match."
	case unfiltered.Matching == 0 && d.IsFiltered("state", "status"):
		return "No " + rows + " match. There are none without the filter either."
	case unfiltered.Matching == 0:
		return "No " + rows + "."
	case figure == "1":
		return "No " + rows + " match. Without the filter there is 1." + d.nameTypes()
	default:
		return "No " + rows + " match. Without the filter there are " + figure + "." + d.nameTypes()
	}
}

// wantsTypes reports whether a filter by event type may be why the list is empty.
func (d sectionData[T]) wantsTypes() bool { return len(d.Items) == 0 && d.Filter.Has("event_type") }

func (d sectionData[T]) nameTypes() string {
	const maxNamed = 5
	var types []string
	for _, name := range d.latestTypes {
		types = append(types, shorten(60, cmp.Or(name, "(none)")))
	}
	switch types = slices.Compact(slices.Sorted(slices.Values(types))); len(types) {
	case 0:
		return ""
	case 1:
		return " The latest have the type " + types[0] + "."
	}
	return " The latest have the types " + human.List(types, maxNamed) + "."
}
