package main

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/store/replay/saved"
)

func newCheckpointCommand() *cobra.Command {
	command := &cobra.Command{
		Use:   "checkpoint",
		Short: "Save, list, show and drop LSNs from which events can be replayed",
	}
	command.AddCommand(
		newCheckpointSaveCommand(), newCheckpointListCommand(), newCheckpointShowCommand(), newCheckpointDropCommand(),
	)
	return command
}

func newCheckpointSaveCommand() *cobra.Command {
	var hold bool
	var label string
	command := &cobra.Command{
		Use:   "save NAME",
		Short: "Save the relay's position under a name, to replay from it later",
		Long: `Save the slot's confirmed position under a name, for "cdc-relay replay --from-checkpoint".

With --hold, a copy of the slot keeps the WAL from there on, so you can replay later events
even if their rows were deleted. That WAL takes disk space on the server. A streaming relay
releases it after it exceeds checkpoints.hold.max_bytes or max_age.`,
		Example: `  cdc-relay checkpoint save before-deploy --hold`,
		Args:    cobra.ExactArgs(1),
		RunE: withOperator(func(c *call) error {
			if c.args[0] == "" {
				return usagef("the name is empty")
			}
			checkpoint, err := c.ops.Checkpoints.Save(c.Context(), actor(), c.args[0], label, hold)
			return show(c, checkpoint, err, printCheckpoint)
		}),
	}
	command.Flags().BoolVar(&hold, "hold", false, "keep its WAL, with a copy of the slot")
	command.Flags().StringVar(&label, "label", "", "a note that checkpoint list shows")
	return command
}

func newCheckpointListCommand() *cobra.Command {
	var all bool
	command := &cobra.Command{
		Use:   "list",
		Short: "List named checkpoints, and the latest automatic ones",
		RunE: withOperator(func(c *call) error {
			found, err := c.ops.Checkpoints.List(c.Context(), all)
			return show(c, found, err, func(w io.Writer, found []saved.Checkpoint) {
				c.printHeader(w, len(found), "%-24s %-18s %-20s  %s", "NAME", "LSN", "SAVED", "DETAILS")
				each(printCheckpoint)(w, found)
			})
		}),
	}
	command.Flags().BoolVar(&all, "all", false, "include older automatic checkpoints")
	return command
}

func newCheckpointShowCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "show NAME",
		Short: "Show a checkpoint, and the WAL that it holds",
		Args:  cobra.ExactArgs(1),
		RunE: withOperator(func(c *call) error {
			checkpoint, err := c.ops.Checkpoints.Get(c.Context(), c.args[0])
			return show(c, checkpoint, err, func(w io.Writer, k saved.Checkpoint) {
				terminal.Fields(w, "name", k.Name, "lsn", k.LSN, "shards", k.ShardLSNs, "saved", &k.SavedAt,
					"label", k.Label, "details", checkpointDetails(k))
			})
		}),
	}
}

func newCheckpointDropCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "drop NAME",
		Short: "Delete a checkpoint, and release the WAL that it holds",
		Args:  cobra.ExactArgs(1),
		RunE: withOperator(func(c *call) error {
			err := c.ops.Checkpoints.Drop(c.Context(), actor(), c.args[0])
			return c.showLine(map[string]string{"dropped": c.args[0]}, err, c.args[0], "dropped")
		}),
	}
}

func printCheckpoint(w io.Writer, c saved.Checkpoint) {
	terminal.Printf(w, "%-24s %-18s %s", cmp.Or(c.Name, "(automatic)"), c.LSN, c.SavedAt.Format(time.RFC3339))
	for _, detail := range checkpointDetails(c) {
		terminal.Printf(w, "  %s", detail)
	}
	printIfSet(w, "  %s", c.Label)
	fmt.Fprintln(w)
}

func checkpointDetails(c saved.Checkpoint) (details []string) {
	if c.Elsewhere {
		details = append(details, "of another database system: its LSN is not valid here")
	}
	switch {
	case c.Lost:
		return append(details, fmt.Sprintf("its WAL is lost (slot %s)", c.HeldSlot))
	case c.HeldSlot != "":
		return append(details, fmt.Sprintf("holds %s of WAL (slot %s)", human.Bytes(c.HeldBytes), c.HeldSlot))
	}
	return details
}
