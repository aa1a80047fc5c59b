package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/store/unsent"
)

// DecideReported previews the rows that the relay only reports, or sends or dismisses them. Each group of the result
// has at most maxIDs ids; 0 means all.
func (s *Events) DecideReported(
	ctx context.Context, actor string, d reconcile.Decision, selection reconcile.Selection, maxIDs int,
) (found reconcile.Reported, err error) {
	selection.Cause = unsent.Reason(strings.ToUpper(string(selection.Cause)))
	if selection.Cause != "" && !slices.Contains(unsent.Reasons(), selection.Cause) {
		return found, Invalidf("%q is not a cause; use one of %s", selection.Cause, strings.Join(causeNames(), " "))
	}
	if err := refuseCauseAsReason(reasonOf(ctx), selection); err != nil {
		return found, err
	}
	if d == reconcile.Preview {
		return s.o.Sweeper.Decide(ctx, d, selection, maxIDs)
	}
	err = s.Audit(ctx, Intent{actor, "reported." + string(d), "", selection}, func() (string, error) {
		found, err = s.o.Sweeper.Decide(ctx, d, selection, maxIDs)
		return fmt.Sprintf("%d rows", found.Rows), err
	})
	return found, err
}

func causeNames() (names []string) {
	for _, cause := range unsent.Reasons() {
		names = append(names, string(cause))
	}
	return names
}

// refuseCauseAsReason refuses a reason that is meant as a filter. As a mere note, the reason MISSED would let a
// decision reach the rows of all causes.
func refuseCauseAsReason(reason string, selection reconcile.Selection) error {
	first, _, _ := strings.Cut(reason, ",")
	meant := parse.Nearest(strings.TrimSpace(first), causeNames())
	if meant == "" || selection.Cause != "" {
		return nil
	}
	err := Invalidf("the reason %q looks like a cause, but a reason selects no rows; nothing was changed", reason)
	return hint.Wrap(err,
		fmt.Sprintf(`select with --cause %s, or in the API with "cause": %[1]q; a reason says why you act`, meant))
}
