package flow

import "slices"

// few is a set with a bounded size. Once the set is full, mayHave is true for any value.
type few[T comparable] []T

const maxFew = 32

func (f few[T]) mayHave(value T) bool { return len(f) == maxFew || slices.Contains(f, value) }

func (f *few[T]) add(value T) {
	if !f.mayHave(value) {
		*f = append(*f, value)
	}
}
