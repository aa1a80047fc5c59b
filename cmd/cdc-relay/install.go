package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/cdc-relay/cdc-relay/internal/install"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/setup"
)

func newInitCommand() *cobra.Command {
	var printSQL bool
	var serverVersion int
	var grantTo, backlog string
	command := &cobra.Command{
		Use:   "init",
		Short: "Create what is missing in Postgres: tables, publication, slot",
		Long: `Create what is missing in Postgres: the relay's tables (by versioned migrations), the outbox
table, the publication and the replication slot, and the inbox table if the config has an
inbox. It is safe to run again. It also recreates tables that were dropped from the relay's
schema, without their rows.

If the config has only an inbox without a queue, no slot is created: a slot that no relay
reads would hold all WAL.

If the outbox contains old unprocessed rows at the first start, the command exits with code 2
until you pass --backlog or set slot.backlog.

With --grant-to the named role gets the privileges that the relay needs while it runs, and no
others: then the relay does not have to own the tables.

With --print-sql the command prints the statements for a DBA, without connecting. They skip
what is done already, so they also upgrade from any earlier version.`,
		RunE: withConfig(func(c *call) error {
			if backlog != "" {
				if err := c.cfg.SetBacklog(backlog); err != nil {
					return usageError{err}
				}
			}
			if printSQL {
				statements, err := install.SQL(c.cfg, serverVersion, grantTo)
				return show(c, map[string]string{"sql": statements}, err, func(w io.Writer, _ map[string]string) {
					io.WriteString(w, statements)
				})
			}
			defer c.explainWaits()()
			search := progress{call: c}
			steps, err := install.Init(c.Context(), c.cfg, grantTo, func(done, of int) {
				if done == 1 && of > 1 {
					c.note("searching the outbox for old rows …")
				}
				if of > 1 {
					search.set(done, of)
				}
			})
			added := func(s provision.Step) bool { return strings.HasPrefix(s.Done, setup.Added) }
			if backlog != "" && !slices.ContainsFunc(steps, added) &&
				slices.Contains(steps, provision.Step{Object: "slot " + c.cfg.Slot.Name, Done: "exists"}) {
				const ignored = "--backlog changed nothing: it is for the first start, and the slot exists already; "
				c.note(ignored + "cdc-relay replay --missing sends skipped rows")
			}
			return show(c, steps, err, each(printStep))
		}),
	}
	command.Flags().BoolVar(&printSQL, "print-sql", false, "print the SQL for a DBA, and change nothing")
	const choices = "send, skip, or an age such as 24h to send only newer ones"
	command.Flags().StringVar(&backlog, "backlog", "", "what to do with old unprocessed rows at the first start: "+choices)
	command.Flags().StringVar(&grantTo, "grant-to", "", "role that the relay runs as, if it is another one")
	command.Flags().IntVar(&serverVersion, "server-version", 17, "the server's major version, for --print-sql")
	return command
}

func printStep(w io.Writer, s provision.Step) { fmt.Fprintf(w, "%-44s %s\n", s.Object, s.Done) }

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

func newTeardownCommand() *cobra.Command {
	var yes bool
	command := &cobra.Command{
		Use:   "teardown",
		Short: "Remove the relay from the database: slots, publications, schema",
		Long: `Show what the relay has created in the database, and drop it: its replication slots, which
would otherwise hold WAL until the disk is full, its publications, and its own tables, with
their schema unless that is shared or public. The outbox and the inbox remain. Nothing is
dropped while one of the slots is in use.

On a terminal the command asks before it drops anything. Elsewhere it requires --yes.`,
		RunE: withConfig(func(c *call) error {
			defer c.explainWaits()()
			return install.Teardown(c.Context(), c.cfg, func(found []provision.Leftover) (bool, error) {
				if err := show(c, found, nil, printLeftovers); err != nil || len(found) == 0 || yes {
					return yes, err
				}
				if !term.IsTerminal(int(os.Stdin.Fd())) {
					return false, usagef("nothing was dropped: pass --yes to confirm")
				}
				fmt.Fprint(c.ErrOrStderr(), "Drop all of this? Type yes: ")
				answer, _ := bufio.NewReader(c.InOrStdin()).ReadString('\n') // no answer means no
				return strings.TrimSpace(answer) == "yes", nil
			})
		}),
	}
	command.Flags().BoolVar(&yes, "yes", false, "don't ask")
	return command
}

func printLeftovers(w io.Writer, found []provision.Leftover) {
	if len(found) == 0 {
		fmt.Fprintln(w, "The relay has no objects in this database.")
	}
	for _, l := range found {
		fmt.Fprintf(w, "%-32s %s\n", l.Object, l.Detail)
	}
}
