package main

import (
	"fmt"
	"net"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/app/demo"
	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
)

func newDemoCommand() *cobra.Command {
	o := demo.Options{Version: programVersion()}
	command := &cobra.Command{
		Use:   "demo",
		Short: "Try the relay with a temporary Postgres, sample events and a receiver",
		Long: `Try the relay with a temporary Postgres. You need Postgres server binaries or Docker.

The demo writes sample orders, rolls some back, and delivers the committed ones to a receiver
that verifies their signatures. Watch the figures in the terminal or on the admin page, and stop
with Ctrl-C. The summary says whether every committed event arrived once and in order.`,
		RunE: withCall(func(c *call) error {
			if o.Kind != "http" && o.Kind != "nats" {
				return usagef("--to is %q; must be http or nats", o.Kind)
			}
			o.Out = c.ErrOrStderr()
			ctx := c.Context()
			// A closed terminal must not leave the temporary Postgres running.
			if !signal.Ignored(syscall.SIGHUP) {
				var stop func()
				ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
				defer stop()
			}
			s, err := demo.Run(ctx, o)
			return failedUnless(s.Clean, show(c, s, err, printSummary))
		}),
	}
	command.AddCommand(newDemoReceiverCommand())
	flags := command.Flags()
	flags.Var((*parse.DurationFlag)(&o.Length), "for", "end after this time; 0 runs until Ctrl-C")
	flags.IntVar(&o.Rate, "rate", 200, "transactions per second")
	flags.StringVar(&o.Kind, "to", "http", "kind of the destination: http, or nats, which starts a nats-server")
	flags.StringVar(&o.Admin, "admin", "127.0.0.1:9090", "address of the admin page; another port if this one is in use")
	return command
}

func printSummary(w *terminal.Screen, s demo.Summary) {
	fmt.Fprintf(w, "\ncommitted     %d events\ndelivered     %d\n", s.Committed, s.Delivered)
	fmt.Fprintf(w, "rolled back   %d rows, of which %d were sent\n", s.RolledBack, s.Invented)
	p50, p99 := demo.Latency(s.P50), demo.Latency(s.P99)
	fmt.Fprintf(w, "latency       p50 %s, p99 %s, from commit to receipt\n", p50, p99)
	fmt.Fprintf(w, "confirmed     %s, %s behind the server\n", s.Confirmed, human.Bytes(s.Behind))
	if s.Clean {
		fmt.Fprintln(w, "\nEvery committed event arrived once, in order and with a valid signature, and no others did.")
		return
	}
	fmt.Fprintf(w,
		"\nNOT CLEAN: %d missing, %d sent though rolled back, %d twice, %d out of order, %d with a bad signature\n",
		s.Missing, s.Invented, s.Duplicates, s.OutOfOrder, s.BadSignature)
}

func newDemoReceiverCommand() *cobra.Command {
	var listen, secret string
	command := &cobra.Command{
		Use:   "receiver",
		Short: "Receive deliveries, verify their Standard Webhooks signatures, and print a line for each",
		RunE: func(command *cobra.Command, _ []string) error {
			handler, err := demo.NewPrinter(secret, command.OutOrStdout())
			if err != nil {
				return usagef("--secret: %w", err)
			}
			listener, err := net.Listen("tcp", listen)
			if err != nil {
				return fmt.Errorf("listen for deliveries: %w", err)
			}
			fmt.Fprintf(command.ErrOrStderr(), "receiving at http://%s\n", listener.Addr())
			return demo.Serve(command.Context(), listener, handler)
		},
	}
	command.Flags().StringVar(&listen, "listen", "127.0.0.1:8090", "address to listen on")
	command.Flags().StringVar(&secret, "secret", "", "the destination's secret, whsec_…")
	return command
}
