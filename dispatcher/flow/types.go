package flow

import "slices"

// types is a set of event types with a bounded size. Once the set is full, mayHave is true for any type.
type types []string

const maxTypes = 32

func (t types) mayHave(name string) bool { return len(t) == maxTypes || slices.Contains(t, name) }

func (t *types) add(name string) {
	if !t.mayHave(name) {
		*t = append(*t, name)
	}
}
