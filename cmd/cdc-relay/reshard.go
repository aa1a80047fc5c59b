package main

import (
	"strconv"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/app/install"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/provision"
)

func newReshardCommand() *cobra.Command {
	var dry bool
	command := &cobra.Command{
		Use:   "reshard NUMBER",
		Short: "Change the number of slots that share the outbox",
		Long: `Change the number of shards (1 to 64), and with it how many processes can deliver in parallel.
slot.shards in the config applies only to the first start.

You can leave the relays running. They pause, settle older events with the old shards, and
continue with the new ones, so the change neither loses events nor reorders an aggregate. If no
relay is running, the next ones that start finish the change.

If the command is interrupted, run it again.`,
		Args: cobra.ExactArgs(1),
		RunE: withConfig(func(c *call) error {
			to, err := strconv.Atoi(c.args[0])
			if err != nil || to < 1 || to > 64 {
				return usagef("the number of shards must be from 1 to 64")
			}
			defer c.explainWaits()()
			var steps []provision.Step
			err = install.Reshard(c.Context(), c.cfg, to, dry, func(s provision.Step) {
				steps = append(steps, s)
				if !c.json {
					printStep(c.out, s)
				}
			})
			// In text mode the steps are printed already.
			return show(c, steps, err, func(*terminal.Screen, []provision.Step) {})
		}),
	}
	command.Flags().BoolVar(&dry, "dry-run", false, "only check the slots, the WAL senders and the backlog")
	return command
}
