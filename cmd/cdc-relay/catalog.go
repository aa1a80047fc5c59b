package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/outbox/eventtypes"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

func newCatalogCommand() *cobra.Command {
	command := &cobra.Command{
		Use:   "catalog",
		Short: "List the configured event types, or export them as OpenAPI",
		Long: `List the event types of the config (event_types and portal.event_types), or export them as
OpenAPI. These commands don't connect to a database.`,
	}
	command.AddCommand(newCatalogExportCommand(), newCatalogShowCommand(), &cobra.Command{
		Use:   "list",
		Short: "List the event types; with --output json, also their schemas and examples",
		RunE:  withConfig(func(c *call) error { return show(c, c.cfg.EventCatalog(), nil, printCatalog) }),
	})
	return command
}

func newCatalogShowCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "show TYPE",
		Short: "Show an event type with its schema and example",
		Args:  cobra.ExactArgs(1),
		RunE: withConfig(func(c *call) error {
			catalog := c.cfg.EventCatalog()
			i := slices.IndexFunc(catalog, func(t eventtypes.Type) bool { return t.Name == c.args[0] })
			if i < 0 {
				var names []string
				for _, t := range catalog {
					names = append(names, t.Name)
				}
				err := fmt.Errorf("no such event type: %q%s", c.args[0], didYouMean(c.args[0], names))
				return hint.Wrap(err, "cdc-relay catalog list")
			}
			return show(c, catalog[i], nil, func(s *terminal.Screen, t eventtypes.Type) {
				s.Fields("type", t.Name, "description", t.Description, "internal", t.Internal,
					"schema", terminal.JSON(string(t.Schema)), "example", terminal.JSON(string(t.Example)))
			})
		}),
	}
}

func newCatalogExportCommand() *cobra.Command {
	var info eventtypes.Info
	var internal bool
	command := &cobra.Command{
		Use:     "export",
		Short:   "Print the event types as the webhooks of an OpenAPI 3.1 document",
		Example: `  cdc-relay catalog export --title 'Shop webhooks' > openapi.json`,
		RunE: withConfig(func(c *call) error {
			catalog := c.cfg.EventCatalog()
			if !internal {
				catalog = catalog.Public()
			}
			if len(catalog) == 0 {
				return hint.Wrap(errors.New("export the catalog: the config has no event type to export"),
					"add types under event_types, or pass --internal to include the internal ones")
			}
			info.Formats = c.cfg.RowFormats(destination.Row{})
			return terminal.WriteJSON(c.OutOrStdout(), catalog.OpenAPI(info))
		}),
	}
	flags := command.Flags()
	flags.StringVar(&info.Title, "title", "Webhooks", "title of the document")
	flags.StringVar(&info.Version, "api-version", "1", "version of your API, as the document states it")
	flags.BoolVar(&internal, "internal", false, "include the types that have internal: true")
	return command
}

func printCatalog(s *terminal.Screen, catalog eventtypes.Catalog) {
	if len(catalog) == 0 {
		s.Say("no event types; add them under event_types in the config")
	}
	table := &terminal.Table{Columns: []terminal.Column{
		{Name: "TYPE", Use: terminal.Whole}, {Name: "SCHEMA"}, {Name: "EXAMPLE"}, {Name: "INTERNAL"}, {Name: "DESCRIPTION"},
	}}
	word := map[bool]string{true: "yes", false: "no"}
	for _, t := range catalog {
		summary, _, _ := strings.Cut(t.Description, "\n")
		table.Add(t.Name, word[t.Schema != nil], word[t.Example != nil], word[t.Internal], summary)
	}
	s.Table(table)
}
