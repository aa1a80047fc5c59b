package catalog

import (
	"context"
	"slices"
	"sync"
)

// Memory keeps the answers of Find until the catalog changes. Its owner learns of a change some seconds late, so it
// suits only periodic work that runs again after each change. It is safe for concurrent use.
type Memory struct {
	// Changes returns how often the catalog has changed.
	Changes func() uint64

	answers sync.Map // of type answer, by the question
}

type answer struct {
	changes uint64 // before the search
	names   []Name
}

type memoryKey struct{}

// In returns a context in which Find uses the Memory.
func (m *Memory) In(ctx context.Context) context.Context {
	return context.WithValue(ctx, memoryKey{}, m)
}

// Anew returns a context in which Find searches the catalog, and reports whether it would not have done so in ctx.
func Anew(ctx context.Context) (_ context.Context, hadMemory bool) {
	return context.WithValue(ctx, memoryKey{}, nil), ctx.Value(memoryKey{}) != nil
}

// recall calls search, unless the context's Memory has the answer.
func recall(ctx context.Context, question string, search func() ([]Name, error)) ([]Name, error) {
	m, _ := ctx.Value(memoryKey{}).(*Memory)
	if m == nil {
		return search()
	}
	changes := m.Changes()
	if known, isKnown := m.answers.Load(question); isKnown && known.(answer).changes == changes {
		return slices.Clone(known.(answer).names), nil
	}
	names, err := search()
	if err == nil {
		m.answers.Store(question, answer{changes, slices.Clone(names)})
	}
	return names, err
}
