package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
)

// printDestination prints a destination, and whether and why it fails.
func printDestination(w io.Writer, d operator.Diagnosis) {
	state, settings, paused := string(d.State), string(d.Settings), ""
	if d.Static {
		state = "defined in the config"
	}
	if settings == "{}" {
		settings = ""
	}
	if d.Paused != nil {
		paused = strings.TrimSpace(d.Paused.Since.UTC().Format(time.RFC3339) + " " + d.Paused.Reason)
	}
	if d.AllEventTypes {
		d.EventTypes = []string{"all that the portal offers"}
	}
	if c := d.Condition; c.IsStarved || c.IsLate || c.State == status.Invalid && d.StateReason == "" {
		defer fmt.Fprintln(w, "\n"+terminal.Escape(d.Condition.Sentence)+"; see cdc-relay status")
	}
	rule, value := "expression", d.Expression
	if d.Filter != "" {
		rule, value = "filter", d.Filter
	}
	terminal.Fields(w, "name", d.Name, "health", d.Condition.State, "behind", d.Condition.Behind,
		"state", state, "reason", d.StateReason,
		"tenant", d.Tenant, "url", d.URL,
		"event types", d.EventTypes, "aggregate types", d.AggregateTypes, rule, value, "settings", settings,
		"secrets", d.Secrets, "old ones until", d.OldSecretsUntil, "paused", paused, "created", d.CreatedAt)
	terminal.Fields(w, "circuit", d.Circuit, "limit", d.LimitSummary(), "last error", d.LastError,
		"last error at", &d.LastErrorAt, "failing since", &d.FailingSince,
		"last success", &d.LastSuccess, "next attempt", &d.NextAttempt)
	if len(d.Causes) > 0 {
		fmt.Fprintln(w)
		printCauses(w, d.Causes, "")
	}
}

// printRequestPreview prints a request that was not sent.
func printRequestPreview(w io.Writer, x operator.Exchange) {
	if x.Error != "" {
		terminal.Printf(w, "the event can't be sent, and would become a dead letter: %s\n", x.Error)
		return
	}
	printRequest(w, x)
	if x.Unwanted {
		fmt.Fprintln(w, "the destination does not match this event, or the event belongs to another tenant")
	}
}

func printRequest(w io.Writer, x operator.Exchange) {
	terminal.Printf(w, "> %s %s\n", x.Method, x.URL)
	for _, f := range x.Header {
		terminal.Printf(w, "> %s: %s\n", f.Name, f.Value)
	}
	fmt.Fprintf(w, ">\n> %s\n\n", strings.ReplaceAll(x.Body, "\n", "\n> "))
}

// printExchange prints a request and its response.
func printExchange(w io.Writer, x operator.Exchange) {
	printRequest(w, x)
	if x.Status != 0 {
		terminal.Printf(w, "< %d\n", x.Status)
		for _, f := range x.AnswerHeader {
			terminal.Printf(w, "< %s: %s\n", f.Name, f.Value)
		}
		if x.Answer != "" {
			fmt.Fprintf(w, "<\n< %s\n", strings.ReplaceAll(x.Answer, "\n", "\n< "))
		}
		fmt.Fprintln(w)
	}
	switch {
	case x.Error != "":
		terminal.Printf(w, "failed after %.0f ms: %s\n", 1000*x.Seconds, x.Error)
	case x.Delivered:
		terminal.Printf(w, "delivered in %.0f ms\n", 1000*x.Seconds)
	default:
		terminal.Printf(w, "not delivered: status %d\n", x.Status)
	}
}
