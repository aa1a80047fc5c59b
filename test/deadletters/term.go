package deadletters

import (
	"context"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// Unrivalled is the sender.Term of a process that always leads.
type Unrivalled struct{}

// IsLeading implements sender.Term.
func (Unrivalled) IsLeading() bool { return true }

// IsConfirmed implements sender.Term.
func (Unrivalled) IsConfirmed() bool { return true }

// Await implements sender.Term.
func (Unrivalled) Await(context.Context) error { return nil }

// None returns a Memory whose letters are never claimed, because its slot doesn't move.
func None() *Memory { return NewMemory(time.Now, func() outbox.LSN { return 0 }) }
