package main

import (
	"cmp"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func newRootCommand() *cobra.Command {
	var output string
	root := &cobra.Command{
		Use:           "cdc-relay",
		Short:         "Deliver the events of a Postgres outbox to HTTP endpoints and queues, and receive webhooks",
		Version:       programVersion(),
		SilenceUsage:  true,
		SilenceErrors: true,
		PersistentPreRunE: func(_ *cobra.Command, args []string) error {
			if output != "text" && output != "json" {
				return usagef("--output is %q; must be text or json", output)
			}
			return cleanArguments(args)
		},
	}
	root.SetVersionTemplate("cdc-relay {{.Version}}\n")
	root.SetFlagErrorFunc(explainFlagError)
	root.PersistentFlags().String("config", "cdc-relay.yaml", "configuration file")
	root.PersistentFlags().StringVar(&output, "output", "text", "text or json")
	addCommands(root)
	addVerbose(root)
	addReason(root)
	root.SetGlobalNormalizationFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(cmp.Or(flagSynonyms[name], name))
	})
	markUsageErrors(root)
	guardFlags(root)
	return root
}

// flagSynonyms maps other names of a flag to the one that the help shows. Every command accepts both.
var flagSynonyms = map[string]string{
	"status": "state", "outbox-id": "event", "event-id": "event", "aggregate": "aggregate-id", "match": "expression",
}

// addCommands groups the commands by the user's job.
func addCommands(root *cobra.Command) {
	group := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, command := range commands {
			command.GroupID = title
			root.AddCommand(command)
		}
	}
	const rare = "Rarely needed"
	group("Set up", newDemoCommand(), newInitCommand(), newConfigCommand(), newDoctorCommand(), newDestinationCommand(),
		newPortalCommand())
	group("Run", newRunCommand(), newReloadCommand(), newProbeCommand())
	group("Look", newStatusCommand(), newEventCommand(), newDeliveryCommand(), newTailCommand(), newAuditCommand())
	group("Repair", newRecoverCommand(), newReplayCommand(), newDLQCommand(), newInboxCommand())
	group(rare, newAlertCommand(), newCatalogCommand(), newCheckpointCommand(), newEraseCommand(), newLambdaCommand(),
		newReportedCommand(), newReshardCommand(), newSignatureCommand(), newTeardownCommand(), newVersionCommand(),
		newManualCommand())
	root.SetHelpCommandGroupID(rare)
	listPlainSwitches(root)
	root.SetCompletionCommandGroupID(rare)
}
