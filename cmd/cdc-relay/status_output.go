package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
)

// printFindings prints the findings, each with its next step, and an empty line.
func printFindings(w io.Writer, s status.Summary) {
	for _, f := range append([]status.Finding{s.Finding}, s.Others...) {
		terminal.Printf(w, "%s.\n", f.Sentence)
		if f.NextStep != "" {
			terminal.Printf(w, "  next: %s\n", f.NextStep)
		}
		if f.Command != "" {
			terminal.Printf(w, "        %s\n", f.Command)
		}
	}
	if s.Omitted > 0 {
		terminal.Printf(w, "And %d more.\n", s.Omitted)
	}
	fmt.Fprintln(w)
}

// printStatus prints the slot, the processes and the destinations.
func printStatus(w io.Writer, s status.Overview) {
	for _, i := range s.Instances {
		if i.State == "streaming" && i.Reason != "" {
			terminal.Printf(w, "WARNING      %s: %s\n", i.Host, i.Reason)
		}
	}
	printSlot(w, s)
	printInstances(w, s.Instances)
	printDestinationCounts(w, s)
}

// slotState describes a slot that exists.
func slotState(slot status.Slot, processes []status.Instance) string {
	switch {
	case slot.Creating:
		return "being created"
	case slot.IsForeign(processes):
		return "in use, but not by a running relay"
	case slot.Active:
		return "streaming"
	case len(processes) > 0:
		return "not streaming"
	}
	return "idle: no relay is running"
}

func printSlot(w io.Writer, s status.Overview) {
	if s.Slot.Exists {
		terminal.Printf(w, "slot         %s, %s\n", s.Slot.Name, slotState(s.Slot, s.Instances))
	} else {
		terminal.Printf(w, "slot         %s does not exist (cdc-relay init creates it)\n", s.Slot.Name)
	}
	if s.Behind > 0 {
		terminal.Printf(w, "stream       %s behind\n", s.Behind)
	}
	if s.Slot.Exists && !s.Slot.Creating {
		terminal.Printf(w, "confirmed    %s, the server is at %s: %s behind\n",
			s.Slot.Confirmed, s.Slot.Flushed, human.Bytes(s.Slot.LagBytes))
		terminal.Printf(w, "WAL held     %s (restart_lsn %s, wal_status %s)\n",
			human.Bytes(s.Slot.HeldBytes), s.Slot.Restart, s.Slot.WALStatus)
	}
	for _, shard := range s.Shards {
		terminal.Printf(w, "shard        %s, %s", shard.Name, slotState(shard, s.Instances))
		if shard.Confirmed != "" {
			terminal.Printf(w, ", %s behind", human.Bytes(shard.LagBytes))
		}
		fmt.Fprintln(w)
	}
	if s.Backlog != nil {
		terminal.Printf(w, "backlog      %d of %d rows that are older than the slot are settled\n",
			s.Backlog.Rows-s.Backlog.Left, s.Backlog.Rows)
	}
	if s.Unprocessed != nil {
		terminal.Printf(w, "unprocessed  %d events", *s.Unprocessed)
		if s.OldestSecond != nil && *s.Unprocessed > 0 {
			terminal.Printf(w, ", the oldest %s old", time.Duration(*s.OldestSecond*float64(time.Second)).Round(time.Second))
		}
		fmt.Fprintln(w)
	}
	for _, o := range s.Outboxes {
		terminal.Printf(w, "outbox       %s, %d unprocessed events\n", o.Table, o.Unprocessed)
	}
	if skipped := s.Skipped; skipped != nil {
		terminal.Printf(w, "skipped      %d rows that are older than the first start are not sent, as chosen at %s\n",
			skipped.Rows, skipped.Since.Format(time.RFC3339))
	}
	if u := s.Unmarked; u != nil {
		terminal.Printf(w, "unmarked     %d delivered rows can't be marked as processed; %s since %s: %s\n",
			u.Rows, u.Sample, u.Since.Format(time.RFC3339), u.Reason)
	}
	for _, c := range s.Held {
		fmt.Fprint(w, "checkpoint   ")
		printCheckpoint(w, c)
	}
}

func printInstances(w io.Writer, instances []status.Instance) {
	for _, i := range instances {
		terminal.Printf(w, "instance     %s on %s, %s", i.State, i.Host, i.Version)
		if i.State == "streaming" {
			terminal.Printf(w, ": %d in flight, the oldest for %.1fs", i.Live.InFlightEvents, i.Live.LagSeconds)
			if len(i.Live.Shards) > 0 {
				terminal.Printf(w, ", shards %s", strings.Trim(fmt.Sprint(i.Live.Shards), "[]"))
			}
		}
		printIfSet(w, ": %s", i.Reason)
		fmt.Fprintln(w)
	}
}

func printDestinationCounts(w io.Writer, s status.Overview) {
	byName := s.LiveByName()
	for _, d := range s.Destinations {
		terminal.Printf(w, "destination  %s: ", d.Name)
		if d.Condition.Behind > 0 {
			terminal.Printf(w, "%s behind, ", d.Condition.Behind)
		}
		terminal.Printf(w, "%d delivered, %d parked, %d dead", d.Delivered, d.Scheduled, d.Dead)
		if d.LastDelivered != nil {
			terminal.Printf(w, ", last at %s", d.LastDelivered.Format(time.RFC3339))
		}
		live := cmp.Or(byName[d.Name], &status.LiveDestination{})
		terminal.Printf(w, "\n             %s", d.Condition.State)
		if since := d.Condition.Since; !since.IsZero() {
			terminal.Printf(w, " since %s", since.Format(time.RFC3339))
		}
		if d.Paused != nil {
			printIfSet(w, ": %s", d.Paused.Reason)
		} else {
			printIfSet(w, ": %s", live.LimitSummary())
		}
		fmt.Fprintln(w)
		if d.NextDelayed != nil {
			terminal.Printf(w, "             %d delayed, the first until %s\n", d.Delayed, d.NextDelayed.Format(time.RFC3339))
		}
		if live.SuggestAuto {
			terminal.Printf(w, "             hint: %s\n", status.AutoHint)
		}
		printIfSet(w, "             %s\n", d.Condition.BadEvents)
		printIfSet(w, "             %s\n", d.Summary())
	}
}
