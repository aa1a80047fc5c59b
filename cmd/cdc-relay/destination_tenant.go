package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/operator"
)

type tenantAction = func(
	ops *operator.Destinations, ctx context.Context, actor string, r operator.TenantRequest,
) (operator.TenantResult, error)

// acceptTenant lets a command take --tenant instead of the name of one destination.
func acceptTenant(command *cobra.Command, do tenantAction) {
	var r operator.TenantRequest
	registerTenants(command, &r.Tenants)
	command.Use += " | --tenant TENANT"
	byName := command.RunE
	byTenant := withOperator(func(c *call) error {
		r.Confirm, _ = c.Flags().GetBool("yes") // It is false for a command without the flag.
		result, err := do(c.ops.Destinations, c.Context(), actor(), r)
		return show(c, result, err, c.printTenantResult)
	})
	command.Args = func(command *cobra.Command, args []string) error {
		switch {
		case len(r.Tenants) == 0:
			return cobra.ExactArgs(1)(command, args)
		case len(args) > 0:
			return usagef("pass either a name or --tenant")
		}
		return nil
	}
	command.RunE = func(command *cobra.Command, args []string) error {
		if len(r.Tenants) == 0 {
			return byName(command, args)
		}
		return byTenant(command, args)
	}
}

func (c *call) printTenantResult(s *terminal.Screen, r operator.TenantResult) {
	var parked, dead int64
	var done string
	changed := 0
	for _, d := range r.Destinations {
		if r.IsPreview {
			d.State = "would be removed"
		}
		s.Say(fmt.Sprintf("%s %s: %s, %d parked, %d dead", d.Name, d.State, d.URL, d.Parked, d.Dead))
		if parked, dead = parked+d.Parked, dead+d.Dead; d.State != operator.StateUnchanged {
			changed, done = changed+1, d.State
		}
	}
	sum := result{sentence: human.Plural(changed, "destination is ", "destinations are ") + cmp.Or(done, "changed")}
	switch {
	case r.IsPreview:
		sum.sentence = "Nothing was changed; to remove these, add --yes"
		if parked+dead > 0 {
			sum.sentence += ". Their events can't be sent afterwards; destination disable keeps them for a retry"
		}
	case len(r.Destinations) == 0:
		sum = result{sentence: "The tenant is resumed; it has no destinations"}
	case done == "removed":
		sum.sentence += ifSet(". ", describeLoss(parked, dead))
		for _, d := range slices.CompactFunc(r.Destinations, func(a, b operator.TenantDestination) bool {
			return a.Tenant == b.Tenant
		}) {
			sum = sum.then("To remove the tenant's data too", commandFor("erase --tenant", d.Tenant))
		}
	}
	c.print(sum)
}
