package main

import (
	"cmp"
	"time"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
)

// stateChange starts or stops deliveries to a destination that had a condition before. It returns the state for
// the JSON output, and the result.
type stateChange func(c *call, name string, before status.Condition) (state string, _ result, _ error)

// newStateCommands returns the commands that start and stop deliveries.
func newStateCommands() []*cobra.Command {
	pause := newStateCommand("pause", "Stop sending to a destination; its events are parked", pauseDestination)
	acceptTenant(pause, (*operator.Destinations).PauseTenant)

	resume := newStateCommand("resume", "Resume a paused destination, and send its parked events", resumeDestination)
	acceptTenant(resume, (*operator.Destinations).ResumeTenant)

	enable := newStateCommand("enable", "Send to a disabled destination again, from the next commit on", enableDestination)
	enable.Long += "\n\nThe result names the command that sends the events that it has missed."

	disable := newStateCommand("disable",
		"Send no new events to a dynamic destination; its parked events become dead letters", disableDestination)

	remove := newStateCommand("remove", "Delete a dynamic destination; its parked events become dead letters",
		removeDestination)
	remove.Long += "\n\nYou can't retry its dead letters afterwards. To keep that option, disable it instead."
	remove.Flags().Bool("yes", false, "with --tenant: remove them; without it, the command only lists them")
	acceptTenant(remove, (*operator.Destinations).RemoveTenant)
	return []*cobra.Command{pause, resume, enable, disable, remove}
}

func newStateCommand(use, short string, change stateChange) *cobra.Command {
	return &cobra.Command{
		Use: use + " NAME", Short: short, Long: short + ".", Args: cobra.ExactArgs(1),
		RunE: withDestination(func(c *call) error {
			name := c.args[0]
			conditions, err := c.ops.Conditions(c.Context(), name)
			if err != nil {
				return err
			}
			state, r, err := change(c, name, conditions[name])
			return c.finishChange(name, state, err, r)
		}),
	}
}

func (c *call) finishChange(name, state string, err error, r result) error {
	return c.finish(map[string]string{"destination": name, "state": state}, err, r)
}

func pauseDestination(c *call, name string, before status.Condition) (string, result, error) {
	r := result{sentence: name + " is paused, and its events are parked from now on"}
	if p := before.Pause; p != nil {
		r.sentence = name + " is already paused, since " + human.Clock(p.Since, c.out.Now())
		r.sentence += ifSet("; the reason is ", cmp.Or(c.Flag("reason").Value.String(), p.Reason))
	}
	r = r.then("To send them", commandFor("destination resume", name))
	return "paused", r, c.ops.Destinations.Pause(c.Context(), actor(), name)
}

func resumeDestination(c *call, name string, before status.Condition) (string, result, error) {
	state, err := c.ops.Destinations.Resume(c.Context(), actor(), name)
	r := result{sentence: name + " is resumed"}
	switch {
	case before.Pause == nil:
		r = result{sentence: name + " was not paused, so nothing has changed"}
	case state == operator.StatePaused:
		r.sentence = "Your pause of " + name + " has ended, but its customer's has not"
	case before.State != status.Paused:
		r.sentence += ", but it is " + string(before.State)
		r = r.then(before.NextStep, before.Command)
	case before.Parked > 0:
		r.sentence += ", and " + human.Plural(before.Parked, "parked event is", "parked events are") + " queued"
		r = c.unlessStreaming(r)
	}
	return state, r, err
}

// unlessStreaming completes the result of a command that has left work for a relay.
func (c *call) unlessStreaming(r result) result {
	if !c.ops.Streaming(c.Context()) {
		return r.then("No relay is running; start one", "cdc-relay run")
	}
	return r
}

func enableDestination(c *call, name string, before status.Condition) (string, result, error) {
	missedSince, err := c.ops.Destinations.MissedSince(c.Context(), name)
	if err != nil {
		return "", result{}, err
	}
	r := result{sentence: name + " was not disabled, so nothing has changed"}
	if before.State == status.Disabled || before.State == status.Invalid {
		r.sentence = name + " is enabled, and gets events from the next commit on"
	}
	if missedSince != nil {
		since := missedSince.Truncate(time.Second).Local().Format(time.RFC3339)
		r = r.then("Send the events that it has missed",
			"cdc-relay recover --destination "+terminal.Quote(name)+" --since "+since)
	}
	if before.Pause != nil {
		r = r.then("It is still paused; resume it", commandFor("destination resume", name))
	}
	return "enabled", r, c.ops.Destinations.Enable(c.Context(), actor(), name)
}

func disableDestination(c *call, name string, before status.Condition) (string, result, error) {
	r := result{sentence: name + " is disabled, and gets no new events"}
	if before.State == status.Disabled {
		r = result{sentence: name + " is already disabled"}
	} else if before.Parked > 0 {
		r.sentence += "; " + human.Plural(before.Parked, "parked event becomes a dead letter",
			"parked events become dead letters") + ", which you can retry after you have enabled it"
	}
	return "disabled", r, c.ops.Destinations.Disable(c.Context(), actor(), name)
}

func removeDestination(c *call, name string, before status.Condition) (string, result, error) {
	r := result{sentence: name + " is removed" + ifSet(". ", describeLoss(before.Parked, before.Dead))}
	return "removed", r, c.ops.Destinations.Remove(c.Context(), actor(), name)
}

// describeLoss says which events a removal has given up; "" for none.
func describeLoss(parked, dead int64) string {
	letters := countLetters(map[deadletter.State]int{deadletter.Scheduled: int(parked), deadletter.Dead: int(dead)})
	if letters == "" {
		return ""
	}
	return letters + " can't be sent any more; destination disable would have kept them for a retry"
}
