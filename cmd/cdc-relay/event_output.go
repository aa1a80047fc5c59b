package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/operator/redacted"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
)

func printEventList(w io.Writer, found operator.EventPage) {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	if len(found.Items) == 0 {
		fmt.Fprintln(table, "no events found")
	} else {
		fmt.Fprintln(table, "ID\tSTATE\tTYPE\tAGGREGATE\tTENANT\tCREATED")
	}
	for _, e := range found.Items {
		created := ""
		if e.CreatedAt != nil {
			created = e.CreatedAt.Local().Format(time.RFC3339)
		}
		terminal.Printf(table, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			e.OutboxID, e.State(), e.EventType, e.AggregateID, e.Tenant, created, e.Outbox)
	}
	table.Flush()
	if found.Next != "" {
		fmt.Fprintln(w, "there may be more: --after", found.Next)
	}
}

// printEvent prints an event, and its state at each destination.
func (c *call) printEvent(w io.Writer, e redacted.Event) {
	terminal.Fields(w, "id", e.OutboxID, "outbox", e.Outbox, "same id in", e.AlsoIn, "event type", e.EventType,
		"aggregate", strings.TrimSpace(e.AggregateType+" "+e.AggregateID), "tenant", e.Tenant, "created", e.CreatedAt,
		"processed", e.ProcessedAt, "headers", e.HeaderText, "payload", e.Body)
	for _, fate := range e.TenantFates() {
		state := string(fate.State)
		if fate.State == operator.Waiting && slices.ContainsFunc(e.Letters, func(l deadletter.Entry) bool {
			return l.Recipient == fate.Recipient && l.State == deadletter.Scheduled
		}) {
			state = "parked" // The JSON output has one state for events that are parked or in flight.
		}
		terminal.Printf(w, "\ndestination      %s: %s\n", fate.Destination, state)
		terminal.Fields(w, "reason", fate.Reason)
		for _, l := range e.Letters {
			if l.Recipient == fate.Recipient {
				label, text := "dead letter", fmt.Sprint(l.ID, " ", c.stateName(l.State))
				if l.State == deadletter.Delivered {
					label, text = "had to wait", fmt.Sprint("see cdc-relay dlq show ", l.ID)
				}
				terminal.Fields(w, label, text, "deliver at", l.DeliverAt, "next attempt", l.NextAttemptAt)
				printAttempts(w, l.Attempts)
			}
		}
		for _, d := range e.Deliveries {
			if d.Recipient == fate.Recipient {
				terminal.Printf(w, "delivered        %s  status %d  attempt %d\n",
					d.DeliveredAt.Format(time.RFC3339Nano), d.StatusCode, d.Attempts)
				terminal.Fields(w, "replay", d.ReplayID)
			}
		}
	}
	if e.OmittedOfTenant > 0 {
		fmt.Fprintf(w, "\nup to %d more destinations have no record of the event\n", e.OmittedOfTenant)
	}
}
