package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
)

// printDestination prints a destination, and whether and why it fails.
func (c *call) printDestination(s *terminal.Screen, d operator.Diagnosis) {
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
	rule, value := "expression", d.Expression
	if d.Filter != "" {
		rule, value = "filter", d.Filter
	}
	detail, condition := terminal.Detail, d.Condition
	ifFailing := detail
	if condition.State == status.Failing || condition.State == status.Down {
		ifFailing = func(v any) any { return v }
	}
	letters := countLetters(map[deadletter.State]int{deadletter.Scheduled: int(d.Scheduled), deadletter.Dead: int(d.Dead)})
	if printFindings(s, d.Findings...); len(d.Findings) > 0 {
		s.Say("")
	}
	s.Fields("name", d.Name, "id", d.ID, "description", d.Description, "health", describeHealth(s, condition),
		"undelivered", letters, "behind", detail(condition.Behind),
		"state", detail(state), "reason", d.StateReason, "tenant", d.Tenant, "url", d.URL,
		"payload version", d.PayloadVersion, "event types", d.EventTypes, "aggregate types", d.AggregateTypes,
		rule, value, "settings", terminal.JSON(settings),
		"secrets", detail(d.Secrets), "old ones until", d.OldSecretsUntil, "paused", detail(terminal.Prose(paused)),
		"created", detail(d.CreatedAt))
	s.Fields("circuit", detail(d.Circuit), "limit", detail(d.LimitSummary()), "last error", ifFailing(d.LastError),
		"last error at", ifFailing(&d.LastErrorAt), "failing since", detail(&d.FailingSince),
		"last success", &d.LastSuccess, "next attempt", &d.NextAttempt)
	if len(d.Causes) > 0 {
		s.Say("")
		c.printCauses(d.Causes, map[string]status.Condition{d.Name: condition}, "")
	}
}

// printRequestPreview prints a request that was not sent.
func (c *call) printRequestPreview(s *terminal.Screen, x operator.Exchange) {
	if x.Error != "" {
		c.print(result{sentence: "The event can't be sent, and would become a dead letter: " + x.Error})
		return
	}
	printRequest(s, x)
	if x.Unwanted {
		c.print(result{sentence: "The destination does not match this event, or the event belongs to another tenant"})
	}
}

func printRequest(s *terminal.Screen, x operator.Exchange) {
	s.Quoted("> ", terminal.Escape(x.Method+" "+x.URL))
	printHeader(s, "> ", x.Header)
	s.Say(">")
	s.Quoted("> ", x.Body)
	s.Say("")
}

func printHeader(s *terminal.Screen, mark string, header []operator.HeaderField) {
	for _, f := range header {
		s.Quoted(mark, terminal.Escape(f.Name+": "+f.Value))
	}
}

// printExchange prints a request and its response.
func printExchange(s *terminal.Screen, x operator.Exchange) {
	printRequest(s, x)
	if x.Status == 0 {
		return
	}
	s.Printf("< %d\n", x.Status)
	printHeader(s, "< ", x.AnswerHeader)
	if x.Answer != "" {
		s.Say("<")
		s.Quoted("< ", strings.TrimSpace(x.Answer))
	}
	s.Say("")
}

func testResult(name string, x operator.Exchange) result {
	switch {
	case x.Error != "":
		return result{sentence: "The test event has not arrived: " + x.Error}
	case x.Delivered:
		return result{sentence: name + " has accepted the test event"}
	}
	return result{sentence: fmt.Sprint(name, " has refused the test event with HTTP ", x.Status)}
}
