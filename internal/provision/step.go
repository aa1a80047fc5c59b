package provision

import "github.com/cdc-relay/cdc-relay/internal/lib/hint"

// Step reports what was done to one object. Object and Done are for display: code decides on Kind and Created.
type Step struct {
	Object  string `json:"object"`
	Done    string `json:"done"` // "created", "exists", "migrated to version 2"
	Kind    Kind   `json:"-"`
	Created bool   `json:"-"`
}

// Kind classifies a step.
type Kind int

// These are the kinds that callers distinguish.
const (
	KindOther Kind = iota
	KindSlot
	KindPublication
	KindExistingRows  // slot.backlog was applied to the rows of an outbox
	KindAddedOutbox   // a table was added to the outboxes of an existing slot
	KindPendingSlot   // a role with REPLICATION has to create the slot
	KindCurrentTables // the relay's tables needed no migration
	KindWarning
)

// WarningStep returns the step that reports a doubt.
func WarningStep(doubt error) Step {
	return Step{Object: "warning", Done: doubt.Error() + "; hint: " + hint.Of(doubt), Kind: KindWarning}
}

// result is the outcome of a function that creates an object if it is missing.
type result struct {
	text    string
	created bool
}

var (
	resultCreated = result{text: "created", created: true}
	resultExists  = result{text: "exists"}
)

func (r result) step(kind Kind, object string) Step {
	return Step{Object: object, Done: r.text, Kind: kind, Created: r.created}
}
