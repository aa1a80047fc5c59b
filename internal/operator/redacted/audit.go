package redacted

import (
	"context"

	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/store/audit"
)

// Actions returns entries of the audit log. Unless the caller may search by hidden keys, the filter's subject finds an
// entry only by the words that the caller can read. A right guess of a hidden key then finds as little as a wrong one.
func (r Reader) Actions(
	ctx context.Context, f audit.Filter, limit int, maySearchHidden bool,
) (found []operator.Action, _ error) {
	hidden := r.hiddenKeys()
	for {
		batch, err := r.ops.Actions(ctx, f, limit)
		if err != nil {
			return nil, err
		}
		for _, a := range batch {
			hidden.hideInAction(&a)
			if a.Failed() { // The error may quote an event.
				a.Outcome = new(r.redact.ReadNote(*a.Outcome))
			}
			if maySearchHidden || f.Subject == "" || audit.HasWords(a.Subject, f.Subject) {
				found = append(found, a)
			}
			f.After = a.ID
		}
		if len(batch) < limit || len(found) >= limit {
			return found[:min(len(found), limit)], nil
		}
	}
}
