package main

import (
	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/lib/human"
)

func newDLQReleaseCommand() *cobra.Command {
	var outboxName string
	command := &cobra.Command{
		Use:   "release EVENT",
		Short: "Send a delayed event now, before its time",
		Long: `Send a delayed event now, before its time, to all its destinations. EVENT is the event's id.
Commit the event first. A relay must be running, and the command waits until that has read the
event. It fails if the event is not delayed, or was cancelled.`,
		Example: `  cdc-relay dlq release 7b0f4c1e-52a3-4c1f-9d6e-0a8b3c5d7e9f
  cdc-relay event wait 7b0f4c1e-52a3-4c1f-9d6e-0a8b3c5d7e9f`,
		Args: cobra.ExactArgs(1),
		RunE: withOperator(func(c *call) error {
			n, err := c.ops.Letters.ReleaseDelayed(c.Context(), actor(), c.args[0], outboxName)
			return c.finishCount("released", n, err, result{
				sentence: "The event is due now, and queued for " + human.Counted(n, "destination"),
			})
		}),
	}
	command.Flags().StringVar(&outboxName, "outbox", "", "the event's outbox, if several use the same ids")
	return command
}
