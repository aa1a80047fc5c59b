package admin

import (
	"context"

	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/operator/redacted"
	"github.com/cdc-relay/cdc-relay/internal/store/audit"
)

// readActions returns a page of the audit log. Only the role admin finds an entry by a redacted key.
func readActions(r *request, from redacted.Reader, limit int) (page[operator.Action], error) {
	filter := audit.Filter{
		Actor: r.text("actor"), Action: r.patterns("action"), Subject: r.text("subject"),
		Since: r.time("since"), Until: r.time("until"), After: r.number("after"),
	}
	read := func(ctx context.Context, f audit.Filter, limit int) ([]operator.Action, error) {
		return from.Actions(ctx, f, limit, r.caller.IsAdmin())
	}
	return readPage(r, read, filter, limit, func(a operator.Action) any { return a.ID })
}

func (a *api) actions(r *request) (any, error) { return readActions(r, a.redacted, r.limit()) }

func (p *pages) actions(r *request) error {
	found, err := readActions(r, p.redacted, pageRows)
	return p.show(r, "audit", found.listed(r, "actor", "action", "subject", "since", "until", "tz"), err)
}
