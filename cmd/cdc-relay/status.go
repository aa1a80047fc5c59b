package main

import (
	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
)

func newStatusCommand() *cobra.Command {
	var check string
	command := &cobra.Command{
		Use:   "status",
		Short: "Show whether everything is all right, and the next step",
		Long: `Show in one sentence whether everything is all right, and the next step if not. A row follows for
each destination, the stream, the inbox and each repair under way. --verbose adds the slot, the WAL
that it holds, the processes and the last errors.

For a monitor, pass --check. The exit code is then 1 if events can't flow: for example, if no relay
runs, or one of your destinations is down. --check=warning also fails for late events and other warnings.`,
		RunE: withConfig(func(c *call) error {
			failsFrom := status.Level(check)
			if check != "" && failsFrom.Rank() == 0 {
				return usagef("--check is %q; must be critical or warning", check)
			}
			overview, err := wiring.Overview(c.Context(), c.cfg)
			err = show(c, overview, err, c.printStatus)
			return failedUnless(check == "" || overview.Summary.Level.Rank() < failsFrom.Rank(), err)
		}),
	}
	command.Flags().StringVar(&check, "check", "", "exit with code 1 at a finding of this level: critical or warning")
	command.Flag("check").NoOptDefVal = string(status.Critical)
	return command
}
