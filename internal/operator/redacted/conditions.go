package redacted

import (
	"context"

	"github.com/cdc-relay/cdc-relay/internal/operator/status"
)

// Conditions returns the conditions of destinations by name.
func (r Reader) Conditions(ctx context.Context, names ...string) (map[string]status.Condition, error) {
	all, err := r.ops.Conditions(ctx, names...)
	for name, c := range all {
		r.redactCondition(&c)
		all[name] = c
	}
	return all, err
}
