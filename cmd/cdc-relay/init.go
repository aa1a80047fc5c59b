package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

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

If the outbox contains old unprocessed rows, the command exits with code 2 until you pass
--backlog.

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
				c.note(
					"--backlog changed nothing: it is for the first start, and the slot exists already; " +
						"cdc-relay replay --missing sends skipped rows",
				)
			}
			return show(c, steps, err, each(printStep))
		}),
	}
	command.Flags().BoolVar(&printSQL, "print-sql", false, "print the SQL for a DBA, and change nothing")
	command.Flags().StringVar(
		&backlog, "backlog", "",
		"what to do with old unprocessed rows at the first start: send, skip, or an age such as 24h to send only newer ones",
	)
	command.Flags().StringVar(&grantTo, "grant-to", "", "role that the relay runs as, if it is another one")
	command.Flags().IntVar(&serverVersion, "server-version", 17, "the server's major version, for --print-sql")
	return command
}

func printStep(w io.Writer, s provision.Step) { fmt.Fprintf(w, "%-44s %s\n", s.Object, s.Done) }
