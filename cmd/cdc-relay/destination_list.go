package main

import (
	"cmp"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

func newDestinationListCommand() *cobra.Command {
	var f destination.Filter
	var state string
	var limit int
	command := &cobra.Command{
		Use:   "list",
		Short: "List destinations with their health, static ones first",
		Long: `List destinations, static ones first. HEALTH is healthy, throttled, down or paused. A dynamic
destination can also be disabled or invalid. STATE is "config" for a static destination.`,
		Example: `  cdc-relay destination list --state down`,
		RunE: withOperator(func(c *call) error {
			health := status.State(strings.ToLower(state))
			known := []status.State{status.Healthy, status.Throttled, status.Down, status.Paused, status.Invalid}
			if !slices.Contains(known, health) {
				f.State, health = destination.State(strings.ToUpper(state)), ""
			}
			all, err := c.listDestinations(f, health, limit)
			return show(c, all, err, func(w io.Writer, all []listedDestination) { c.printDestinationList(w, all, limit) })
		}),
	}
	flags := command.Flags()
	registerSelector(command, &f.Tenants, "tenant", "only of this tenant")
	flags.StringVar(&state, "state", "", "only these: healthy, throttled, down, paused, active, disabled or invalid")
	flags.StringVar(&f.Search, "search", "", "only with this text in the name or URL; a dynamic one's query is ignored")
	markSelectors(command, "state", "search")
	flags.StringVar(&f.After, "after", "", "continue after this dynamic destination")
	flags.IntVar(&limit, "limit", 100, "maximum number of dynamic destinations")
	return command
}

type listedDestination struct {
	operator.Destination
	Condition status.Condition `json:"condition"`
}

// listDestinations reads pages until it has limit dynamic destinations with a health; "" matches any.
func (c *call) listDestinations(
	f destination.Filter, health status.State, limit int,
) (all []listedDestination, err error) {
	size := limit
	if health != "" {
		size = max(limit, 1000) // Few may match.
	}
	for found := 0; ; {
		page, err := c.ops.Destinations.List(c.Context(), f, size)
		if err != nil {
			return nil, err
		}
		var names []string
		for _, d := range page {
			names = append(names, d.Name)
		}
		conditions, err := c.ops.Conditions(c.Context(), names...)
		if err != nil {
			return nil, err
		}
		f.After = ""
		for _, d := range page {
			if !d.Static {
				f.After = d.Name
			}
			if health != "" && conditions[d.Name].State != health {
				continue
			}
			all = append(all, listedDestination{d, conditions[d.Name]})
			if !d.Static {
				if found++; found == limit {
					return all, nil
				}
			}
		}
		if health == "" || f.After == "" {
			return all, nil
		}
	}
}

// printDestinationList has the health after the URL, because scripts read the first four columns by position.
func (c *call) printDestinationList(w io.Writer, all []listedDestination, limit int) {
	dynamic, urlWidth := 0, 0
	for _, d := range all {
		urlWidth = max(urlWidth, min(len(d.URL), 60))
	}
	const row = "%-24s %-10s %-16s %-*s  %s"
	c.printHeader(w, len(all), row, "NAME", "STATE", "TENANT", urlWidth, "URL", "HEALTH")
	for _, d := range all {
		state, reason := "config", d.StateReason
		if !d.Static {
			state = string(d.State)
			dynamic++
		}
		if d.Condition.State == status.Invalid {
			reason = cmp.Or(reason, d.Condition.Sentence)
		}
		if d.Paused != nil && d.State == destination.Active {
			state, reason = "PAUSED", d.Paused.Reason
		}
		health := strings.TrimSpace(cmp.Or(d.Condition.Caveat(), string(d.Condition.State)) + "  " + reason)
		terminal.Printf(w, row+"\n", d.Name, state, cmp.Or(d.Tenant, "-"), urlWidth, d.URL, health)
	}
	if dynamic > 0 && dynamic == limit {
		terminal.Printf(w, "there may be more: --after %s\n", terminal.Quote(all[len(all)-1].Name))
	}
}
