package redacted

import (
	"context"

	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/lib/redact"
	"github.com/cdc-relay/cdc-relay/internal/operator"
)

// Entities is operator.Entities.Find. A caller who may not search by hidden keys needs CheckInbound first.
func (r Reader) Entities(ctx context.Context, from *operator.Entities, n operator.EntityName) ([]inbox.Entity, error) {
	found, err := from.Find(ctx, n)
	for i := range found {
		r.HideInEntity(&found[i])
	}
	return found, err
}

// HideInEntity hides the key and the tenant if they are hidden for any partner. Partners can move the same entities.
func (r Reader) HideInEntity(e *inbox.Entity) {
	hidden := r.hiddenKeys().ofPattern("")
	if hidden&entityKey != 0 {
		e.Key = redact.Hidden
	}
	if hidden&tenant != 0 && e.Tenant != "" {
		e.Tenant = redact.Hidden
	}
}
