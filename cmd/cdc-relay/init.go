package main

import (
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/app/install"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/provision"
)

func newInitCommand() *cobra.Command {
	var printSQL, noSlot, newSlot, isCopy, rename, yes bool
	var shards []int
	var serverVersion int
	var grantTo, backlog string
	command := &cobra.Command{
		Use:   "init",
		Short: "Create the missing objects in Postgres: tables, publication, slot",
		Long: `Create the missing objects in Postgres, and upgrade the relay's own tables. Depending on the
config, that includes outbox tables, the inbox table, publications and replication slots. A
config with only an inbox and no queue gets no slot. You can safely run the command again.

If the relay's own tables were dropped, init can recreate them, without their rows. It refuses
to recreate outbox.table if only that was dropped or renamed.

Before the first start, decide whether to send the unprocessed rows that are already in the
outbox: pass --backlog or set slot.backlog. Otherwise init exits with code 2 if it finds old
ones, as defined under slot.backlog in "cdc-relay help config". With mark_processed: false, the
first start sends no existing rows.

Use --grant-to if the relay runs as a role that does not own the tables. An inbox handler
function may need further grants. The owner needs no REPLICATION: init then leaves the slot to
the granted role, whose init or first run creates it.

Use --no-slot to prepare while another program still sends the outbox. The next init or run
creates the slot, and is the first start.

Use --print-sql to get a script for a DBA, without connecting. The script skips steps that are
already done, so it also works for upgrades. It leaves out outbox tables that a pattern selects.

Use --new-slot if the stream can't get past a position. It shows what a new slot could lose, and
asks you to confirm; in a script, pass --yes. Run it as the relay's role. The relays can keep
running: they send the unsent rows from the table, and then stream the new slot.

init stores the config's "installation" in the database, unless that has a name. From then on, a
config with another name, or with none, is refused there and on every copy of the database. While
a running process lacks the name, it goes on, and the name is stored when it has been replaced.

Use --copy to adopt a copy, such as staging, under the name in its own config. It disables the
dynamic destinations, and withdraws waiting events, inbound events and replays. Without --yes it
only shows their numbers. It refuses while cdc-relay runs on that database.

Use --rename to replace or remove the name of the original. Both names work until you have
replaced the last process with the old one.

init refuses a first start, an upgrade or a new outbox if the database is unsafe, for example if
PUBLIC can write events. It then changes nothing. cdc-relay doctor lists all such findings.`,
		RunE: withConfig(func(c *call) error {
			switch {
			case noSlot && (newSlot || isCopy || rename || backlog != ""):
				return usagef("--no-slot can be combined only with --grant-to and --print-sql")
			case (isCopy || rename) && (isCopy == rename || newSlot || printSQL || grantTo+backlog != "" || len(shards) > 0):
				return usagef("--copy and --rename can be combined only with --yes and --reason")
			case !isCopy && !rename && c.Flags().Changed("reason"):
				return usagef("--reason needs --copy or --rename; the audit log records no other init")
			case isCopy:
				return c.adoptCopy(yes)
			case rename:
				steps, err := install.Rename(c.Context(), c.cfg, actor())
				return show(c, steps, err, each(printStep))
			case newSlot && (printSQL || grantTo != "" || backlog != ""):
				return usagef("--new-slot can't be combined with --print-sql, --grant-to or --backlog")
			case newSlot:
				return c.replaceSlots(shards, yes)
			case yes || len(shards) > 0:
				return usagef("--yes and --shard require --new-slot; --yes also confirms --copy")
			}
			if backlog != "" {
				if err := c.cfg.SetBacklog(backlog); err != nil {
					return usageError{err}
				}
			}
			if printSQL {
				return c.printScript(serverVersion, grantTo, backlog, noSlot)
			}
			defer c.explainWaits()()
			if noSlot {
				steps, err := install.InitWithoutSlots(c.Context(), c.cfg, grantTo)
				return show(c, steps, err, each(printStep))
			}
			return c.createAll(grantTo, backlog)
		}),
	}
	command.Flags().BoolVar(&printSQL, "print-sql", false, "print the SQL for a DBA, and change nothing")
	const choices = "send, skip, or an age such as 24h to send only newer ones"
	command.Flags().StringVar(&backlog, "backlog", "", "what to do with unprocessed rows at the first start: "+choices)
	command.Flags().StringVar(&grantTo, "grant-to", "", "grant this role the privileges to run the relay")
	command.Flags().IntVar(&serverVersion, "server-version", 17, "the server's major version, for --print-sql")
	command.Flags().BoolVar(&noSlot, "no-slot", false, "create everything but the replication slots")
	command.Flags().BoolVar(&newSlot, "new-slot", false, "replace the replication slot, after showing what could be lost")
	command.Flags().IntSliceVar(&shards, "shard", nil, "with --new-slot: replace only the slots of these shards, from 0")
	command.Flags().BoolVar(&isCopy, "copy", false, "adopt a copy of a database, and withdraw the original's work")
	command.Flags().BoolVar(&rename, "rename", false, "replace the stored name of the installation by that of the config")
	command.Flags().BoolVar(&yes, "yes", false, "confirm --new-slot or --copy")
	return command
}

// printScript prints the SQL that init would run.
func (c *call) printScript(serverVersion int, grantTo, backlog string, noSlot bool) error {
	if backlog != "" {
		c.note("the script ignores --backlog: set slot.backlog to " + backlog + " before the first start")
	}
	script := install.SQL
	if noSlot {
		script = install.SQLWithoutSlots
	}
	statements, err := script(c.cfg, serverVersion, grantTo)
	return show(c, map[string]string{"sql": statements}, err, func(s *terminal.Screen, _ map[string]string) {
		io.WriteString(s, statements)
	})
}

// createAll creates the missing objects with the slots, and notes if --backlog had no effect.
func (c *call) createAll(grantTo, backlog string) error {
	search := progress{call: c}
	steps, err := install.Init(c.Context(), c.cfg, grantTo, func(done, of int) {
		if done == 1 && of > 1 {
			c.note("searching the outbox for old rows …")
		}
		if of > 1 {
			search.set(done, of)
		}
	})
	search.finish()
	slotExisted := func(s provision.Step) bool {
		return s.Kind == provision.KindSlot && !s.Created && s.Object == "slot "+c.cfg.Slot.Name
	}
	if backlog != "" && !slices.ContainsFunc(steps, usedBacklogChoice) && slices.ContainsFunc(steps, slotExisted) {
		const ignored = "--backlog changed nothing: it is for the first start, and the slot exists already; "
		c.note(ignored + "cdc-relay recover --include-skipped sends skipped rows")
	}
	isPending := func(s provision.Step) bool { return s.Kind == provision.KindPendingSlot }
	if backlog != "" && slices.ContainsFunc(steps, isPending) {
		c.note("--backlog changed nothing: pass it to the init that creates the slot, or set slot.backlog")
	}
	return show(c, steps, err, func(s *terminal.Screen, steps []provision.Step) {
		each(printStep)(s, steps)
		if !slices.ContainsFunc(steps, isPending) {
			c.print(result{sentence: "The database is ready"}.then("Start the relay, unless it is running", "cdc-relay run"))
		}
	})
}

func usedBacklogChoice(s provision.Step) bool {
	return s.Kind == provision.KindExistingRows || s.Kind == provision.KindAddedOutbox
}

func printStep(s *terminal.Screen, step provision.Step) {
	s.Labelled(fmt.Sprintf("%-44s ", step.Object), step.Done)
}
