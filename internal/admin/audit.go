package admin

import (
	"github.com/cdc-relay/cdc-relay/internal/operator"
)

func actionKey(a operator.Action) any { return a.ID }

func (a *api) actions(r *request) (any, error) {
	return readPage(r, a.redacted.Actions, r.number("after"), r.limit(), actionKey)
}

func (p *pages) actions(r *request) error {
	actions, err := readPage(r, p.redacted.Actions, r.number("after"), pageRows, actionKey)
	return p.show(r, "audit", actions, err)
}
