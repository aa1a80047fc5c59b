package main

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/app/compare"
	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

type compareFlags struct{ format, destination, secretFile, url string }

func newSignatureCommand() *cobra.Command {
	var f compareFlags
	command := &cobra.Command{
		Use:   "compare FILE",
		Short: "Check whether the relay would sign a request as your old sender did",
		Long: `Check whether the relay would sign a request as your old sender did, and show what differs.
FILE has the request as it was sent: headers, an empty line, and the exact body. The request's
age doesn't matter. The exit code is 1 if the signatures differ.

Notes name each other difference of the request, and the key or column type that ends it. The
command sends nothing. It reads the payload column's type from the database, if it can connect.`,
		Example: `  cdc-relay signature compare request.http --signature acme --secret-file secret.txt
  cdc-relay signature compare request.http --destination acme-orders`,
		Args: cobra.ExactArgs(1),
		RunE: withConfig(f.run),
	}
	flags := command.Flags()
	flags.StringVar(&f.destination, "destination", "", "use the formats, secrets and URL of this destination")
	flags.StringVar(&f.format, "signature", "", "name of the format (default: destinations_table.signature)")
	flags.StringVar(&f.secretFile, "secret-file", "", "file with the request's secret, or - for standard input")
	flags.StringVar(&f.url, "url", "", "URL of the request, if the format signs it (default: https, Host and path)")
	parent := &cobra.Command{Use: "signature", Short: "Compare the relay's signatures with those of another sender"}
	parent.AddCommand(command)
	return parent
}

func (f *compareFlags) run(c *call) error {
	request, err := compare.ReadRequest(c.args[0])
	if err != nil {
		return usagef("read the request in %s: %w", c.args[0], err)
	}
	d, err := f.signingDestination(c)
	if err != nil {
		return err
	}
	if strings.Contains(d.URL, "{") { // Only the request shows the values of the placeholders.
		d.URL = ""
	}
	recorded := request.URL
	request.URL = cmp.Or(f.url, d.URL, recorded)
	result, err := compare.Run(c.Context(), &c.cfg, d, request)
	if err != nil {
		return usageError{err}
	}
	result.CompareURL(d.URL, recorded)
	return failedUnless(result.Alike, show(c, result, nil, printComparison))
}

// signingDestination returns the named destination or a new dynamic one, with the format and secret of the flags.
func (f *compareFlags) signingDestination(c *call) (d config.Destination, err error) {
	switch {
	case f.destination != "":
		d, err = wiring.FindDestination(c.Context(), &c.cfg, f.destination)
	case f.secretFile == "":
		err = usagef("pass --secret-file or --destination")
	default:
		d = c.cfg.Inherit(destination.Row{}, d)
	}
	d.Signature = cmp.Or(f.format, d.Signature)
	if err != nil || f.secretFile == "" {
		return d, err
	}
	d.Secrets, err = readSecrets(c.Command, nil, f.secretFile)
	if err != nil {
		return d, usageError{err}
	}
	return d, nil
}

func printComparison(s *terminal.Screen, r compare.Result) {
	for _, c := range r.Formats {
		if len(c.Differences) == 0 {
			fmt.Fprintf(s, "format %s signs this request alike\n", c.Format)
			continue
		}
		fmt.Fprintf(s, "format %s signs this request differently\n", c.Format)
		for _, d := range c.Differences {
			s.Printf("  %s\n    request: %s\n    relay:   %s\n", d.Key, d.Request, d.Relay)
			if d.Key == "signature" && !c.IsCutShort {
				fmt.Fprintln(s, "    hint: no common format reproduces it; check the secret, the body's bytes and the template")
			}
		}
		if c.IsCutShort {
			fmt.Fprintln(s, "  hint: the request is too large to try all common formats; record a smaller one")
		}
	}
	for _, n := range r.Notes {
		s.Printf("note: %s\n  fix: %s\n", n.Difference, n.Fix)
	}
}
