package main

import (
	"github.com/spf13/cobra"
)

func newRecoverCommand() *cobra.Command {
	var f replayFlags
	command := &cobra.Command{
		Use:   "recover --destination NAME --since TIME",
		Short: "Send a destination the events that it never got",
		Long: `Send a destination the events that it never got, for example because it is new or was disabled.
These are the matching outbox rows that are not recorded as delivered, parked or discarded for it.
The command needs the delivery log, and compares --since and --until with the rows' created_at.
Rows that were marked before the relay's first start count as sent, for example by your poller.

The relay runs the job, and continues it after a restart or if you interrupt this command.
"cdc-relay replay list" shows it, and "cdc-relay replay cancel" stops it.`,
		Example: `  cdc-relay recover --destination acme-orders --since 72h --dry-run`,
		PreRunE: func(*cobra.Command, []string) error {
			if len(f.Destinations) != 1 || f.since.IsZero() {
				return usagef("recover needs --since and one --destination")
			}
			f.Missing = true
			return nil
		},
		RunE: withOperator(f.run),
	}
	f.register(command, "the destination that missed events")
	registerTimes(command, "created", &f.since, &f.until)
	command.Flags().BoolVar(&f.IncludeHistory, "include-history", false,
		"also send rows that were marked before the relay's first start")
	return command
}
