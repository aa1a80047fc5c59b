package main

import (
	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/report"
)

func newCheckpointCommand() *cobra.Command {
	command := &cobra.Command{
		Use:   "checkpoint",
		Short: "Save, list and drop LSNs from which events can be replayed",
	}
	command.AddCommand(newCheckpointSaveCommand(), newCheckpointListCommand(), newCheckpointDropCommand())
	return command
}

func newCheckpointSaveCommand() *cobra.Command {
	var hold bool
	var label string
	command := &cobra.Command{
		Use:   "save NAME",
		Short: "Save the LSN below which everything is settled or parked",
		Long: `Save the LSN below which everything is settled or parked, under a name. With --hold a copy
of the relay's slot keeps the WAL too: then events can be replayed after their rows were
deleted. That needs disk space on the server, and ends at the limits checkpoints.hold.max_bytes
and max_age.`,
		Example: `  cdc-relay checkpoint save before-deploy --hold`,
		Args:    cobra.ExactArgs(1),
		RunE: withOperator(func(c *call) error {
			if c.args[0] == "" {
				return usagef("the name is empty")
			}
			saved, err := c.ops.SaveCheckpoint(c.Context(), actor(), c.args[0], label, hold)
			return show(c, saved, err, report.Checkpoint)
		}),
	}
	command.Flags().BoolVar(&hold, "hold", false, "keep its WAL, with a copy of the slot")
	command.Flags().StringVar(&label, "label", "", "a note for the list")
	return command
}

func newCheckpointListCommand() *cobra.Command {
	var all bool
	command := &cobra.Command{
		Use:   "list",
		Short: "List named checkpoints, and the latest automatic ones",
		RunE: withOperator(func(c *call) error {
			found, err := c.ops.Checkpoints(c.Context(), all)
			return show(c, found, err, each(report.Checkpoint))
		}),
	}
	command.Flags().BoolVar(&all, "all", false, "all automatic ones too")
	return command
}

func newCheckpointDropCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "drop NAME",
		Short: "Delete a checkpoint, and release the WAL that it holds",
		Args:  cobra.ExactArgs(1),
		RunE: withOperator(func(c *call) error {
			err := c.ops.DropCheckpoint(c.Context(), actor(), c.args[0])
			return c.showLine(map[string]string{"dropped": c.args[0]}, err, c.args[0], "dropped")
		}),
	}
}
