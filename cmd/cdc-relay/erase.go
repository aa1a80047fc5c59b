package main

import (
	"errors"
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/operator"
)

func newEraseCommand() *cobra.Command {
	var r operator.EraseRequest
	var events, aggregates, tenants, selections []string
	command := &cobra.Command{
		Use:   "erase --event ID | --aggregate-id ID | --tenant NAME",
		Short: "Remove the content of events for good, and never send them",
		Long: `Remove the payloads, headers and responses of events from the outbox, the relay's tables and the
inbox. Their ids stay, so that duplicates are recognized. An erased event is never sent, even if
the relay has yet to read it from the WAL. Events that are committed later are sent as usual.

Without --yes the command only shows what it would erase, and what it can't reach.
If you repeat --event, --aggregate-id or --tenant, each value is an erasure with its own output.

If events of several tenants have the id of --event or --aggregate-id, the command refuses. Add
--tenant to choose one, or --all-tenants. --tenant alone erases inbound events only with --partner.

The role in database.url needs UPDATE on the outbox's payload and headers. The exit code is 1 if
a running relay doesn't confirm the erasure within 30 seconds; run the command again then.`,
		Example: `  cdc-relay erase --tenant acme
  cdc-relay erase --tenant acme --partner woocommerce
  cdc-relay erase --tenant acme --aggregate-id 4711 --reason 'request 2026-114' --yes`,
		RunE: withOperator(func(c *call) error {
			defer c.explainWaits()()
			erasures := max(1, len(events), len(aggregates), len(tenants))
			if len(selections) > 0 && len(selections) != erasures {
				return usagef("pass --selected once for each value, in the same order")
			}
			if len(tenants) > 1 && len(events)+len(aggregates) > 0 {
				return usagef("pass only one --tenant beside --event or --aggregate-id")
			}
			var failed error
			for i := range erasures {
				r.Event, r.Aggregate, r.Tenant, r.Selected = nth(events, i), nth(aggregates, i), nth(tenants, i), nth(selections, i)
				result, err := c.ops.Events.Erase(c.Context(), actor(), r)
				failed = errors.Join(failed, failedUnless(len(result.Unconfirmed) == 0, show(c, result, err, c.printErasure)))
			}
			return failed
		}),
	}
	flags := command.Flags()
	registerSelector(command, &events, "event", "the event with this id; in the inbox, also with this partner's event id")
	registerSelector(command, &aggregates, "aggregate-id",
		"all events of this aggregate; in the inbox, of this entity key (also --aggregate)")
	registerSelector(command, &tenants, "tenant", "all events of this tenant; beside an id, only those of this tenant")
	flags.StringVar(&r.AggregateType, "aggregate-type", "", "with --aggregate-id: only of this type")
	flags.StringVar(&r.Outbox, "outbox", "", "only in this outbox, by its name or as schema.table")
	flags.StringVar(&r.Partner, "partner", "", "only inbound events of this partner")
	flags.BoolVar(&r.Confirm, "yes", false, "erase; this can't be undone")
	flags.StringArrayVar(&selections, "selected", nil,
		"erase only if the same events match as in the preview that printed this")
	flags.BoolVar(&r.AllowEmpty, "allow-empty", false, "accept that no table has a match, for events only in the WAL")
	registerAllTenants(command, &r.AllTenants)
	return command
}

// nth returns the value of a repeated flag for one erasure. A flag with fewer values keeps its last, so that the
// erasure rejects it beside the other flag.
func nth(values []string, i int) string {
	if len(values) == 0 {
		return ""
	}
	return values[min(i, len(values)-1)]
}

func (c *call) printErasure(s *terminal.Screen, e operator.Erasure) {
	erased, discarded := "would erase", "would discard"
	if e.Erased {
		erased, discarded = "erased", "discarded"
	}
	s.Say(erased + " " + e.Selection.String() + ": " + human.Counted(e.Events, "stored event"))
	table := tabwriter.NewWriter(s, 0, 0, 2, ' ', 0)
	for _, count := range e.Tables {
		fmt.Fprintf(table, "  %s\t%s\n", terminal.Escape(count.Table), human.Counted(count.Rows, "row"))
	}
	table.Flush()
	if e.Unsent > 0 {
		s.Printf("%s the deliveries that are parked, delayed or dead: %d\n", discarded, e.Unsent)
	}
	if e.Event == "" && e.Partner == "" {
		s.Say("committed events that are only in the WAL are not counted, but are included")
	}
	s.Printf("\nout of reach:\n")
	for _, place := range e.OutOfReach {
		s.Labelled("  - ", terminal.Escape(place))
	}
	r := result{sentence: human.Plural(e.Events, "stored event is", "stored events are") + " erased"}
	s.Say("")
	if slots := strings.Join(e.Unconfirmed, ", "); slots != "" {
		s.Say("the relay of slot " + slots + " has not confirmed the erasure, and may still send or store these events")
		s.Say("hint: check that it runs this version, and erase again")
		return
	}
	if !e.Erased {
		r = result{sentence: "Nothing was changed"}.then("To erase exactly these, add", "--selected "+e.Selected+" --yes")
	}
	c.print(r)
}
