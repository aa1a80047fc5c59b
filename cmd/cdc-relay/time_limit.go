package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
)

// withTimeLimit ends a command's context after the time of a flag, which includes connecting. With isSoft, the command
// watches that time itself, and its context lasts for commandGrace longer.
func withTimeLimit(command *cobra.Command, flag string, limit time.Duration, isSoft bool, run func() error) error {
	lasts, grace := limit, commandGrace
	if isSoft {
		lasts, grace = limit+commandGrace, readGrace
	}
	limited, cancel := context.WithTimeout(command.Context(), lasts)
	defer cancel()
	command.SetContext(limited)
	_, err := untilStopped(limited, grace, func() (struct{}, error) { return struct{}{}, run() })
	if err == nil || !errors.Is(limited.Err(), context.DeadlineExceeded) {
		return err
	}
	over := fmt.Sprintf("--%s %s is over", flag, limit)
	if errors.As(err, new(quietError)) { // The command has printed how far it got.
		command.PrintErrln(over)
		return err
	}
	if errors.Is(err, errInterrupted) {
		return errors.New(over + ", and the database doesn't answer")
	}
	return fmt.Errorf("%s: %w", over, err)
}

// waitFlags say how long a repair waits for its events. By default, it ends when all that are left wait for a schedule,
// a pause or an outage.
type waitFlags struct {
	detach    bool
	isPatient bool          // --wait is given
	limit     time.Duration // 0 for none
}

// register must follow the assignment of the command's RunE.
func (f *waitFlags) register(command *cobra.Command, detachHelp string) {
	command.Flags().BoolVar(&f.detach, "detach", false, detachHelp)
	command.Flags().Var((*parse.DurationFlag)(&f.limit), "wait",
		"wait through schedules and pauses, but end after this time; 0 is unlimited")
	run := command.RunE
	command.RunE = func(command *cobra.Command, args []string) error {
		f.isPatient = command.Flags().Changed("wait")
		switch {
		case f.isPatient && f.detach:
			return usagef("pass either --wait or --detach")
		case f.limit < 0:
			return usagef("--wait can't be negative")
		case f.limit == 0:
			return run(command, args)
		}
		return withTimeLimit(command, "wait", f.limit, false, func() error { return run(command, args) })
	}
}
