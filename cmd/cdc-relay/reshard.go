package main

import (
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/install"
	"github.com/cdc-relay/cdc-relay/internal/provision"
)

func newReshardCommand() *cobra.Command {
	var dry bool
	command := &cobra.Command{
		Use:   "reshard NUMBER",
		Short: "Change the number of slots that share the outbox",
		Long: `Change the number of slots among which the outbox is divided, and with it how many processes
can deliver in parallel. The relays may keep running: they pause for some seconds, settle older
events with the old shards, and continue with the new ones. No event is lost, and each
aggregate keeps its order. If no relay is running, the next ones that start finish the change.

After an interrupt, run the same command again. With --dry-run it only shows the steps, and
whether the server has enough free slots.

slot.shards in the config applies only to the first start.`,
		Args: cobra.ExactArgs(1),
		RunE: withConfig(func(c *call) error {
			to, err := strconv.Atoi(c.args[0])
			if err != nil || to < 1 || to > 64 {
				return usagef("the number of shards is 1 to 64")
			}
			defer c.explainWaits()()
			var steps []provision.Step
			err = install.Reshard(c.Context(), c.cfg, to, dry, func(s provision.Step) {
				steps = append(steps, s)
				if !c.json {
					printStep(c.OutOrStdout(), s)
				}
			})
			return show(c, steps, err, func(io.Writer, []provision.Step) {}) // as text it has printed them already
		}),
	}
	command.Flags().BoolVar(&dry, "dry-run", false, "only show the steps")
	return command
}
