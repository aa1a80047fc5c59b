package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/app/tail"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

func newTailCommand() *cobra.Command {
	var o tail.Options
	var payload bool
	command := &cobra.Command{
		Use:   "tail",
		Short: "Watch events as they are committed, without sending them",
		Long: `Watch outbox events as they are committed, and see which static destinations match them. The
command uses its own temporary slot, so it works with or without a running relay. It sends
nothing to your destinations and marks no rows. Restart it after you create an outbox table.

Before init, it also needs a temporary publication, which only the table's owner can create. If
the owner lacks REPLICATION, connect as the owner, and put the relay's role into
database.replication_url or CDC_RELAY_DATABASE_REPLICATION_URL.

It prints text on a terminal. In a pipe or with --output json, it prints one JSON object per event.

Use --forward to send signed copies of the events to a URL, for example on your own machine.
The command prints the secret that verifies them.`,
		RunE: withConfig(func(c *call) error {
			if o.Forward != "" {
				o.Secret = destination.NewSecret()
				c.note("copies go to " + destination.HideURL(o.Forward) + ", signed with " + o.Secret)
			}
			write, flush := eventWriter(c, printTailedEvent)
			o.Idle, o.Warn = flush, c.note
			o.Each = func(e tail.Event) error {
				if !payload {
					e.Payload = ""
				}
				return write(e)
			}
			return c.watch("events", &o.Listening, func() error { return tail.Outbox(c.Context(), c.cfg, o) })
		}),
	}
	flags := command.Flags()
	flags.BoolVar(&payload, "payload", false, "show payloads too")
	flags.StringVar(&o.Forward, "forward", "", "URL that receives signed copies")
	flags.Var(parse.NewListFlag(&o.Match.EventTypes), "event-type", "only of these event types; globs are allowed")
	flags.Var(parse.NewListFlag(&o.Match.AggregateTypes), "aggregate-type",
		"only of these aggregate types; globs are allowed")
	registerSelector(command, &o.AggregateIDs, "aggregate-id", "only of this aggregate")
	flags.Var(parse.NewListFlag(&o.Destinations), "destination", "only events for one of these static destinations")
	flags.StringVar(&o.Match.Expression, "expression", "",
		"only events for which this CEL expression is true (also --match)")
	markSelectors(command, "event-type", "aggregate-type", "destination", "expression")
	return command
}

// eventWriter returns functions that write events: as lines on a terminal, and otherwise as JSON objects.
func eventWriter[E any](c *call, line func(io.Writer, E)) (write func(E) error, flush func() error) {
	out := c.OutOrStdout()
	lines := !c.json && terminal.Is(out)
	// One write per event would cost more than all other work, and take CPU from a relay on the same host.
	buffered := bufio.NewWriter(out)
	objects := json.NewEncoder(terminal.JSONWriter{Out: buffered})
	return func(e E) error {
		if lines {
			line(buffered, e)
			return nil
		}
		return objects.Encode(e)
	}, buffered.Flush
}

// watch runs a stream until its output is closed. It explains waits until the stream calls listening.
func (c *call) watch(what string, listening *func(), stream func() error) error {
	stopExplaining := c.explainWaits()
	defer stopExplaining()
	*listening = func() {
		stopExplaining()
		c.note("watching for new " + what + "; stop with Ctrl-C")
	}
	// In a pipe to head, SIGPIPE would end the process before it drops its slot and its publication.
	signal.Ignore(syscall.SIGPIPE)
	if err := stream(); !errors.Is(err, syscall.EPIPE) {
		return err
	}
	return nil
}

const bold, dim, red, plain = "\x1b[1m", "\x1b[2m", "\x1b[31m", "\x1b[0m"

// printTailedEvent prints one line, or two with a payload.
func printTailedEvent(w io.Writer, e tail.Event) {
	text := terminal.Escape
	destinations := cmp.Or(strings.Join(e.Destinations, ", "), dim+"no destination"+plain)
	fmt.Fprintf(w, dim+"%s "+plain+bold+"%-24s "+plain+"%s/%s "+dim+"%s %s "+plain+"→ %s",
		e.CommittedAt.Local().Format("15:04:05.000"), text(e.EventType), text(e.AggregateType), text(e.AggregateID),
		human.Bytes(int64(e.Bytes)), text(strings.TrimSpace(e.Outbox+" "+e.ID)), destinations)
	if !e.DeliverAt.IsZero() {
		fmt.Fprint(w, " ", dim, "delayed until ", e.DeliverAt.Local().Format(time.RFC3339), plain)
	}
	if e.Defect != "" {
		fmt.Fprint(w, " ", red, text(e.Defect), plain)
	}
	if e.Forwarded != "" {
		fmt.Fprint(w, " ", dim, text(e.Forwarded), plain)
	}
	fmt.Fprintln(w)
	if e.Payload != "" {
		fmt.Fprintf(w, "             %s\n", text(e.Payload))
	}
}

func newInboxTailCommand() *cobra.Command {
	var o tail.InboxOptions
	var payload bool
	command := &cobra.Command{
		Use:   "tail",
		Short: "Watch inbound events as they are stored",
		Long: `Watch webhooks as they are stored. The command creates a temporary slot and publication. It needs
wal_level = logical, and a replication role that owns the inbox table and can create publications.

It prints text on a terminal. In a pipe or with --output json, it prints one JSON object per event.

Use --forward to send copies to a URL, for example on your own machine. They carry the stored
headers, which exclude well-known credentials such as Authorization and Cookie. A batch is
forwarded item by item, so a signature of the whole body doesn't verify.`,
		RunE: withConfig(func(c *call) error {
			if c.cfg.Inbox.Listen == "" {
				return hint.Wrap(errors.New("the config has no inbox"), "set inbox.listen")
			}
			write, flush := eventWriter(c, printTailedInbound)
			o.Each = func(e tail.InboundEvent) error {
				if !payload {
					e.Payload = ""
				}
				return errors.Join(write(e), flush())
			}
			return c.watch("inbound events", &o.Listening, func() error { return tail.Inbox(c.Context(), c.cfg, o) })
		}),
	}
	flags := command.Flags()
	flags.BoolVar(&payload, "payload", false, "show payloads too")
	flags.StringVar(&o.Forward, "forward", "", "URL that receives copies")
	registerSelector(command, &o.Partners, "partner", "only of this partner")
	return command
}

func printTailedInbound(w io.Writer, e tail.InboundEvent) {
	text := terminal.Escape
	fmt.Fprintf(w, "%s %-12s %-24s %s %s %s %s\n", e.ReceivedAt.Format("15:04:05.000"), e.Partner, text(e.EventType),
		text(e.EntityKey), human.Bytes(int64(e.Bytes)), text(e.EventID), e.Forwarded)
	if e.Payload != "" {
		fmt.Fprintf(w, "             %s\n", text(e.Payload))
	}
}
