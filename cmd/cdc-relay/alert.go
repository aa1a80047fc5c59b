package main

import (
	"errors"
	"slices"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/operator/alert"
	"github.com/cdc-relay/cdc-relay/internal/provision"
)

func newAlertCommand() *cobra.Command {
	command := &cobra.Command{Use: "alert", Short: "Check the targets of alerts"}
	command.AddCommand(&cobra.Command{
		Use:   "test",
		Short: "Send a test alert to every target",
		Long: `Send a test alert to every target in alerts.urls. The exit code is 1 if a target refuses it,
or can't be reached. Run the command where the relay runs. It needs no database.

The alert goes the way of a real one, so it can page the person on call. At PagerDuty the
command resolves it at once, and at Alertmanager it expires after resolve_timeout.`,
		RunE: withConfig(func(c *call) error {
			if len(c.cfg.Alerts.URLs) == 0 {
				return hint.Wrap(errors.New("the config has no target for alerts"), "set alerts.urls")
			}
			results := wiring.Alerts(&c.cfg, zerolog.Nop()).Test(c.Context())
			accepted := !slices.ContainsFunc(results, func(r alert.Result) bool { return r.Error != "" })
			return failedUnless(accepted, show(c, results, nil, each(printAlertResult)))
		}),
	})
	return command
}

func printAlertResult(s *terminal.Screen, r alert.Result) {
	f := provision.Finding{Check: r.Target, OK: r.Error == "", Detail: r.Error, Try: r.Hint}
	if f.OK {
		f.Detail = "accepted an alert of the type " + string(r.Type)
	}
	printCheck(s, f)
}
