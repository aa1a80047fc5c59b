package main

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/operator"
)

func (c *call) printReceipts(s *terminal.Screen, list receiptList) {
	table := &terminal.Table{Columns: []terminal.Column{
		{Name: "ID", Use: terminal.Whole},
		{Name: "DELIVERED", Use: terminal.Whole},
		{Name: "DESTINATION"},
		{Name: "STATUS", Use: terminal.Whole | terminal.IfSet},
		{Name: "TYPE", Use: terminal.IfSet},
		{Name: "AGGREGATE", Use: terminal.IfSet},
		{Name: "TENANT", Use: terminal.IfSet | terminal.OnlyVerbose},
		{Name: "EVENT", Use: terminal.Whole | terminal.OnlyVerbose},
		{Name: "REPLAY", Use: terminal.IfSet | terminal.OnlyVerbose},
	}}
	older := 0
	for _, r := range list.Items {
		status := ""
		if r.Status != 0 {
			status = fmt.Sprint(r.Status)
		}
		table.Add(r.ID, terminal.Ago(r.DeliveredAt), r.Destination, status, r.EventType, r.AggregateID, r.Tenant, r.EventID,
			r.ReplayID)
		if r.PredatesReceipts {
			older++
		}
	}
	s.Table(table)
	if older > 0 {
		c.print(result{sentence: human.Plural(older, "entry is", "entries are") +
			" older than receipts, and without type, aggregate, tenant, address and hash"})
	}
	if len(list.Items) == 0 {
		c.print(c.noReceipts())
	}
	if list.Next != "" {
		c.printMore(list.Next, result{})
	}
}

func (c *call) noReceipts() result {
	kept := "; receipts are kept for " + human.Age(c.cfg.DeliveryLog.Retention)
	switch {
	case c.Flags().Changed("event"):
		event := c.Flag("event").Value.String()
		return result{sentence: "No receipt matches" + kept}.then("To see why", commandFor("event show", event))
	case c.filtersReceipts():
		return result{sentence: "No receipt matches" + kept}.then("For failed and waiting deliveries", "cdc-relay dlq list")
	case c.Flags().Changed("after"):
		return result{sentence: "There are no older receipts" + kept}
	}
	return result{sentence: "The delivery log is empty" + kept}
}

func (c *call) printReceipt(s *terminal.Screen, r operator.ShownReceipt) {
	bodyLabel := "body"
	if r.InBatch {
		bodyLabel = "item in the batch"
	}
	if r.Base64 {
		bodyLabel += ", in base64"
	}
	const exact = "2006-01-02T15:04:05.000Z07:00" // as in the receiver's logs
	s.Fields("id", r.ID, "event", r.EventID, "outbox", r.Outbox, "event type", r.EventType,
		"aggregate", strings.TrimSpace(r.AggregateType+" "+r.AggregateID), "tenant", r.Tenant,
		"destination", r.Destination+ifSet(", id ", r.DestinationID), "address", r.Address,
		"payload version", r.PayloadVersion,
		"committed", r.CommittedAt.UTC().Format(exact), "delivered", r.DeliveredAt.UTC().Format(exact),
		"answer", r.Answer(), "earlier attempts", r.EarlierAttempts(), "response", r.Response, "replay", r.ReplayID,
		"SHA-256", r.BodySHA256)
	if r.Body != nil {
		s.Say(bodyLabel + ":")
		s.Quoted("  ", *r.Body)
	}
	end := result{sentence: r.ContentSentence()}
	switch {
	case r.Redacted:
		end = end.then("To see it whole, add", "--unredacted")
	case r.Content == operator.ContentOtherTransform:
		end = end.then("To see it, name the config of that time with", "--config")
	}
	c.print(end)
}

// printBody prints the bytes that were sent, and nothing else. A terminal gets its control characters escaped.
func (c *call) printBody(r operator.ShownReceipt) error {
	switch {
	case r.Redacted:
		return usagef("admin.redact hides fields of the body; to print the bytes that were sent, add --unredacted")
	case r.Body == nil:
		return errors.New(r.ContentSentence())
	}
	body, out := []byte(*r.Body), c.OutOrStdout()
	if r.Base64 {
		body, _ = base64.StdEncoding.DecodeString(*r.Body) // SetBody has encoded it.
	}
	if c.out.IsTerminal() {
		body, out = append(body, '\n'), terminal.Writer{Out: out}
	}
	_, err := out.Write(body)
	return err
}
