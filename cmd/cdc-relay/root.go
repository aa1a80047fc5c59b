package main

import (
	"cmp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
)

func newRootCommand() *cobra.Command {
	var output string
	root := &cobra.Command{
		Use:           "cdc-relay",
		Short:         "Deliver the events of a Postgres outbox to HTTP endpoints and queues, and receive webhooks",
		Version:       programVersion(),
		SilenceUsage:  true,
		SilenceErrors: true,
		PersistentPreRunE: func(command *cobra.Command, _ []string) error {
			if output != "text" && output != "json" {
				return usagef("--output is %q; must be text or json", output)
			}
			return checkSelectors(command)
		},
	}
	root.SetVersionTemplate("cdc-relay {{.Version}}\n")
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return usageError{err} })
	root.PersistentFlags().String("config", "cdc-relay.yaml", "configuration file")
	root.PersistentFlags().StringVar(&output, "output", "text", "text or json")
	addCommands(root)
	root.SetGlobalNormalizationFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(cmp.Or(flagSynonyms[name], name))
	})
	markUsageErrors(root)
	warnOfRepeats(root)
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
	group("Run", newRunCommand(), newProbeCommand())
	group("Look", newStatusCommand(), newEventCommand(), newTailCommand())
	group("Repair", newRecoverCommand(), newReplayCommand(), newDLQCommand(), newInboxCommand())
	group(rare, newAlertCommand(), newCatalogCommand(), newCheckpointCommand(), newEraseCommand(), newLambdaCommand(),
		newReportedCommand(), newReshardCommand(), newSignatureCommand(), newTeardownCommand(), newVersionCommand(),
		newManualCommand())
	root.SetHelpCommandGroupID(rare)
	root.SetCompletionCommandGroupID(rare)
}

// markUsageErrors gives wrong arguments the exit code of wrong flags.
func markUsageErrors(command *cobra.Command) {
	check := command.Args
	if check == nil {
		check = cobra.NoArgs
		if command.HasSubCommands() && command.RunE == nil {
			check, command.RunE = cobra.ArbitraryArgs, requireSubcommand
		}
	}
	command.Args = func(c *cobra.Command, args []string) error {
		if err := check(c, args); err != nil {
			return usageError{err}
		}
		return nil
	}
	for _, sub := range command.Commands() {
		markUsageErrors(sub)
	}
}

func requireSubcommand(command *cobra.Command, args []string) error {
	if len(args) == 0 {
		return command.Help()
	}
	next := "see " + command.CommandPath() + " --help"
	if meant := similarCommands(command, args[0]); len(meant) > 0 {
		next = "did you mean " + strings.Join(meant, " or ") + "?"
	}
	return usagef("%s has no command %q; %s", command.CommandPath(), args[0], next)
}

// similarCommands returns the commands of that name one level further down, as dlq retry for retry. If there are none,
// it returns the subcommand with the most similar name.
func similarCommands(parent *cobra.Command, name string) (paths []string) {
	var names []string
	for _, sub := range parent.Commands() {
		names = append(names, sub.Name())
		if found, _, _ := sub.Find([]string{name}); found != nil && found != sub {
			paths = append(paths, found.CommandPath())
		}
	}
	if nearest := parse.Nearest(name, names); len(paths) == 0 && nearest != "" {
		return []string{parent.CommandPath() + " " + nearest}
	}
	return paths
}
