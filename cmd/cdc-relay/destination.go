package main

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/operator"
)

func newDestinationCommand() *cobra.Command {
	command := &cobra.Command{
		Use:   "destination",
		Short: "List, pause, test and change destinations",
		Long: `List, pause, test and change destinations. Static destinations are defined in the config
file. Dynamic ones are rows of a table, which you can edit with these commands.`,
	}
	command.AddCommand(
		newDestinationListCommand(), newDestinationShowCommand(), newDestinationAddCommand(), newDestinationSetCommand(),
		newDestinationRotateCommand(), newDestinationTestCommand(), newDestinationPreviewCommand(),
		newDestinationSealCommand(),
	)
	add := func(use, done, short string, do destinationAction) *cobra.Command {
		action := &cobra.Command{Use: use + " NAME", Short: short, Long: short + ".", Args: cobra.ExactArgs(1)}
		action.RunE = withDestination(func(c *call) error {
			// It is empty for an action without the flag.
			reason, _ := c.Flags().GetString("reason")
			return c.showDestinationState(c.args[0], done, do(c.ops.Destinations, c.Context(), actor(), c.args[0], reason))
		})
		command.AddCommand(action)
		return action
	}
	pause := add("pause", "paused", "Stop sending to a destination; its events are parked", (*operator.Destinations).Pause)
	pause.Flags().String("reason", "", "saved with the pause")
	acceptTenant(pause, (*operator.Destinations).PauseTenant)
	command.AddCommand(newDestinationResumeCommand())

	enable := add("enable", "enabled", "Send to a disabled destination again, from the next commit on",
		(*operator.Destinations).Enable)
	enable.Long += "\n\nTo send the events that it missed: cdc-relay recover --destination NAME --since TIME"
	disable := add("disable", "disabled",
		"Send no new events to a dynamic destination; its parked events become dead letters",
		(*operator.Destinations).Disable)
	disable.Flags().String("reason", "disabled by hand", "saved with the row")
	remove := add("remove", "removed", "Delete a dynamic destination; its parked events become dead letters",
		(*operator.Destinations).Remove)
	remove.Long += "\n\nYou can't retry its dead letters afterwards. To keep that option, disable it instead."
	remove.Flags().Bool("yes", false, "with --tenant: remove them; without it, the command only lists them")
	acceptTenant(remove, (*operator.Destinations).RemoveTenant)
	return command
}

func newDestinationResumeCommand() *cobra.Command {
	const short = "Resume a paused destination, and send its parked events"
	command := &cobra.Command{
		Use: "resume NAME", Short: short, Long: short + ".",
		RunE: withDestination(func(c *call) error {
			state, err := c.ops.Destinations.Resume(c.Context(), actor(), c.args[0], "")
			return c.showDestinationState(c.args[0], state, err)
		}),
	}
	acceptTenant(command, (*operator.Destinations).ResumeTenant)
	return command
}

// withDestination is withOperator for a command whose argument names a destination.
func withDestination(run func(*call) error) runFunc {
	return withOperator(func(c *call) (err error) {
		if c.args[0], err = c.ops.DestinationName(c.Context(), c.args[0]); err != nil {
			return err
		}
		if err = run(c); errors.Is(err, operator.ErrUnknownDestination) {
			return c.ops.UnknownDestination(c.Context(), c.args[0])
		}
		return err
	})
}

// destinationAction starts or stops deliveries to a destination.
type destinationAction = func(ops *operator.Destinations, ctx context.Context, actor, name, reason string) error

func (c *call) showDestinationState(name, state string, err error) error {
	return c.showLine(map[string]string{"destination": name, "state": state}, err, name, state)
}

func newDestinationShowCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "show NAME",
		Short: "Show one destination, and why it fails",
		Args:  cobra.ExactArgs(1),
		RunE: withDestination(func(c *call) error {
			d, err := c.ops.Destinations.Diagnose(c.Context(), c.args[0], time.Minute)
			return show(c, d, err, printDestination)
		}),
	}
}

func newDestinationTestCommand() *cobra.Command {
	var sample operator.SampleEvent
	var payload string
	command := &cobra.Command{
		Use:   "test NAME",
		Short: "Send a test event now, and print the request and the response",
		Args:  cobra.ExactArgs(1),
		RunE: withDestination(func(c *call) error {
			if payload != "" && !json.Valid([]byte(payload)) {
				return usagef("--payload is not JSON")
			}
			sample.Payload = json.RawMessage(payload)
			x, err := c.ops.Destinations.Try(c.Context(), actor(), c.args[0], sample)
			return failedUnless(x.Delivered, show(c, x, err, printExchange))
		}),
	}
	command.Flags().StringVar(&sample.EventType, "event-type", "", "event type (default cdc_relay.test)")
	command.Flags().StringVar(&payload, "payload", "", "payload, as JSON (default: the type's example in event_types)")
	return command
}

func newDestinationPreviewCommand() *cobra.Command {
	var event string
	command := &cobra.Command{
		Use:   "preview NAME",
		Short: "Print the request for an event of the outbox, without sending it",
		Args:  cobra.ExactArgs(1),
		RunE: withDestination(func(c *call) error {
			if event == "" {
				return usagef("--event is missing: the id of an event in the outbox table")
			}
			x, err := c.ops.Destinations.Preview(c.Context(), c.args[0], event)
			return failedUnless(x.Error == "", show(c, x, err, printRequestPreview))
		}),
	}
	command.Flags().StringVar(&event, "event", "", "id of the event in the outbox table")
	return command
}
