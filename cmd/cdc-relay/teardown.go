package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/cdc-relay/cdc-relay/internal/install"
	"github.com/cdc-relay/cdc-relay/internal/provision"
)

func newTeardownCommand() *cobra.Command {
	var yes bool
	command := &cobra.Command{
		Use:   "teardown",
		Short: "Remove the relay from the database: slots, publications, schema",
		Long: `Show what the relay has created in the database, and drop it: its replication slots, which
would otherwise hold WAL until the disk is full, its publications, and the schema with its own
tables. The outbox and the inbox remain. Nothing is dropped while a relay is running.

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
