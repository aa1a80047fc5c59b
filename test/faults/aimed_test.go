package faults

import (
	"regexp"
	"testing"
	"time"
)

// aim is a fault at the first statement that matches.
type aim struct {
	kind    kind
	matches func(statement) bool
}

// at aims by a pattern, which finds the statement in other releases too.
func at(k kind, by sender, pattern string) aim {
	expression := regexp.MustCompile(pattern)
	return aim{k, func(s statement) bool { return s.sender == by && expression.MatchString(s.text) }}
}

// playAimed plays a scenario with the given faults, one after the other. It fails if one is not reached.
func playAimed(t *testing.T, s scenario, aims ...aim) *run {
	t.Helper()
	r := play(t, s, &injector{choose: func(s statement, earlier []*injection) (kind, bool) {
		if next := len(earlier); next < len(aims) && aims[next].matches(s) {
			return aims[next].kind, true
		}
		return kind{}, false
	}})
	if struck := r.struck(); len(struck) < len(aims) {
		t.Fatalf("the scenario %s reached only %d of %d faults: %v", s.name, len(struck), len(aims), struck)
	}
	t.Logf("the longest pause: %s; the application's longest wait: %s",
		r.longestPause().Round(100*time.Millisecond), r.longestInsert.Round(time.Millisecond))
	return r
}
