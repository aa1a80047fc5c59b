package sender

import "context"

// Term is the time in which this process leads its slot, and so is the only one that sends. A *slotstate.Term is one.
// When the term ends, the relay cancels the context of the dispatcher, and so of each Send.
type Term interface {
	// IsLeading reports whether the term has begun, and is not known to have ended.
	IsLeading() bool
	// IsConfirmed reports whether a request may start now.
	IsConfirmed() bool
	// Await waits until IsConfirmed. It returns an error only if ctx ends.
	Await(ctx context.Context) error
}

// IsTermConfirmed reports whether AwaitTerm would return at once.
func (r Round) IsTermConfirmed() bool { return r.Term == nil || r.Term.IsConfirmed() }

// AwaitTerm waits until the process knows that it is still the leader. A sender calls it before each request, and then
// asks IsWithdrawn. It returns an error only if ctx ends.
func (r Round) AwaitTerm(ctx context.Context) error {
	if r.Term == nil {
		return nil
	}
	return r.Term.Await(ctx)
}
