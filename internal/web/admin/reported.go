package admin

import (
	"errors"
	"fmt"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/store/unsent"
)

// reportedIDs is how many ids of each table and cause the page shows, and the response to a decision.
const reportedIDs = 10

func (r *request) reportedSelection() reconcile.Selection {
	if r.URL.Query().Has("reason") {
		r.check("reason", errors.New("selects no rows; use cause, as in cause=MISSED"))
	}
	return reconcile.Selection{
		Outbox: r.text("outbox"), Cause: unsent.Reason(r.text("cause")), Events: r.values("event"),
	}
}

func (a *api) reported(r *request) (any, error) {
	selected, limit := r.reportedSelection(), r.limit()
	if r.err != nil {
		return nil, r.err
	}
	return a.Ops.Events.DecideReported(r.Context(), r.actor(), reconcile.Preview, selected, limit)
}

// reportedDecision is the body of a request to send or dismiss reported rows.
type reportedDecision struct {
	reconcile.Selection
	All bool `json:"all"` // An empty selection requires it.
}

func (a *api) decideReported(d reconcile.Decision) answerer {
	return withBody(func(r *request, body reportedDecision) (any, error) {
		narrows := body.Outbox != "" || body.Cause != "" || body.Selected != "" || len(body.Events) > 0
		if err := checkSelected(narrows, body.All); err != nil {
			return nil, hint.Wrap(err, `select by cause, as in "cause": "MISSED"; a reason selects no rows`)
		}
		return a.Ops.Events.DecideReported(r.Context(), r.actor(), d, body.Selection, reportedIDs)
	})
}

func (p *pages) reported(r *request) error {
	selected := r.reportedSelection()
	found, err := p.Ops.Events.DecideReported(r.Context(), r.actor(), reconcile.Preview, selected, reportedIDs)
	return p.show(r, "reported", struct {
		reconcile.Reported
		Filter reconcile.Selection
	}{found, selected}, err)
}

// decideReported applies a decision to exactly the rows that the page has shown.
func (p *pages) decideReported(d reconcile.Decision, result string) handler {
	return func(r *request) error {
		selected := r.reportedSelection()
		selected.Selected = r.text("selected")
		if selected.Selected == "" {
			return operator.Invalidf("the form doesn't say which rows it has shown; load the page again")
		}
		if err := r.checkAction(); err != nil {
			return err
		}
		found, err := p.Ops.Events.DecideReported(r.Context(), r.actor(), d, selected, reportedIDs)
		return r.done(err, "/reported", fmt.Sprintf("%s %s.", human.Count(found.Rows), result))
	}
}
