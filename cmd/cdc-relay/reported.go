package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
)

func newReportedCommand() *cobra.Command {
	var selection reconcile.Selection
	var send, dismiss bool
	var limit int
	command := &cobra.Command{
		Use:   "reported",
		Short: "Show the outbox rows that the relay doesn't send by itself, and send or dismiss them",
		Long: `Show the reported rows: outbox rows that the slot has passed, and that the relay doesn't send by
itself. Without --send or --dismiss, the command only shows them.

With --send, a running relay sends the rows to the matching destinations that lack them, and marks
them. They may arrive after newer events. With --dismiss, the rows stay unsent and are no longer
reported; "cdc-relay recover --include-skipped" can still send them.`,
		Example: `  cdc-relay reported
  cdc-relay reported --cause MISSED --send
  cdc-relay reported --cause ATTACHED --dismiss --reason 'archived orders'`,
		PreRunE: func(command *cobra.Command, _ []string) error {
			reason := command.Flag("reason")
			switch {
			case send && dismiss:
				return usagef("pass either --send or --dismiss")
			case reason.Changed && !send && !dismiss:
				return usagef("--reason says why you --send or --dismiss; select rows with --cause, as in --cause MISSED")
			case reason.Changed && isBlank(reason.Value.String()) && selection.Cause == "": // It may be meant to select.
				return usagef("--reason is empty, so nothing was changed; select rows with --cause, or leave the flag out")
			case limit < 0:
				return usagef("--limit must not be negative")
			}
			return nil
		},
		RunE: withOperator(func(c *call) error {
			defer c.explainWaits()()
			decision := reconcile.Preview
			if send {
				decision = reconcile.Send
			} else if dismiss {
				decision = reconcile.Dismiss
			}
			found, err := c.ops.Events.DecideReported(c.Context(), actor(), decision, selection, limit)
			if err == nil && send && found.Rows > 0 && !c.ops.Streaming(c.Context()) {
				c.note("no relay is running; the next one sends the rows")
			}
			return show(c, found, err, c.printReported)
		}),
	}
	flags := command.Flags()
	flags.BoolVar(&send, "send", false, "send the selected rows")
	flags.BoolVar(&dismiss, "dismiss", false, "leave the selected rows unsent, and stop reporting them")
	flags.StringVar((*string)(&selection.Cause), "cause", "", "only rows with this cause, such as MISSED")
	flags.StringVar(&selection.Outbox, "outbox", "", "only in this outbox, by its name or as schema.table")
	flags.StringArrayVar(&selection.Events, "event", nil, "only the row with this id; repeat it for several")
	flags.StringVar(&selection.Selected, "selected", "",
		"act only if the same rows match as in the preview that printed this")
	flags.IntVar(&limit, "limit", 5, "ids to show for each table and cause; 0 for all")
	return command
}

func (c *call) printReported(s *terminal.Screen, r reconcile.Reported) {
	for _, g := range r.Groups {
		ids := strings.Join(g.IDs, ", ")
		if more := g.Rows - int64(len(g.IDs)); more > 0 {
			ids += fmt.Sprintf(" and %d more", more)
		}
		s.Say(g.Table + ": " + human.Counted(g.Rows, "row") + ", " + string(g.Reason))
		s.Labelled("  ", terminal.Escape(g.Explanation))
		s.Labelled("  ", terminal.Escape(ids))
		s.Say("")
	}
	rows := human.Counted(r.Rows, "row")
	sentence := "Nothing was sent; for exactly these, add --selected " + r.Selected + " and --send or --dismiss"
	switch {
	case r.Rows == 0:
		sentence = "No rows are reported"
	case r.Decision == reconcile.Send:
		sentence = rows + " queued for sending"
	case r.Decision == reconcile.Dismiss:
		sentence = rows + " dismissed"
	}
	c.print(result{sentence: sentence})
}
