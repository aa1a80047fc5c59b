package status

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

// Customer identifies a customer's endpoint. Its name is often generated, and says little.
type Customer struct{ Tenant, Description string }

// label returns the tenant with the customer's description of the endpoint, or else with the endpoint's name. Commands
// accept it as a name.
func (c Customer) label(name string) string {
	return c.Tenant + " (" + cmp.Or(c.Description, name) + ")"
}

// Label returns the name of a destination for a list: that of its customer, if only the customer can repair it.
func (c Condition) Label(name string) string {
	if c.Customer == nil {
		return name
	}
	return c.Customer.label(name)
}

// Labelled returns the names of the dynamic destinations that have a text as their name or label.
func (r *Reader) Labelled(ctx context.Context, text string) ([]string, error) {
	return postgres.Select(ctx, r.o.Pool, "look for an endpoint by its description", pgx.RowTo[string],
		r.o.Provision.Expand(`SELECT d.name FROM {schema}.destinations d
		LEFT JOIN {schema}.endpoint_profiles e ON e.destination_id = d.id
		WHERE $1 IN (d.name, d.tenant || ' (' || coalesce(nullif(`+shortDescription+`, ''), d.name) || ')')
		ORDER BY 1`), text)
}

// shortDescription is the part of the description in profile e that labels have.
const shortDescription = `left(coalesce(e.description, ''), 40)`

// isCustomer recognizes the portal's endpoints by their names, unless the config says which rows are customers'.
func (f facts) isCustomer() bool {
	row := destination.Row{Name: f.Name, Tenant: &f.Tenant, Kind: f.Kind}
	return row.IsTenantEndpoint() && (f.hasCustomers || row.HasPortalName())
}

// customerFindings sums up customers' endpoints in one warning. Some of them always fail, and only their owners can
// repair them.
func customerFindings(customers []Condition) []Finding {
	if len(customers) == 0 {
		return nil
	}
	var named []string
	for _, c := range customers[:min(len(customers), maxNamed)] {
		named = append(named, c.Customer.label(c.Destination))
	}
	list := strings.Join(slices.Compact(named), ", ")
	if more := len(customers) - maxNamed; more > 0 {
		list += " and " + human.Count(more) + " more"
	}
	count := human.Plural(len(customers), "customer's endpoint needs", "customers' endpoints need")
	f := Finding{
		Level: Warning, Sentence: count + " attention: " + list, Command: "cdc-relay dlq causes",
		NextStep: "The portal shows each customer the cause, and the relay keeps retrying",
	}
	tenant := customers[0].Customer.Tenant
	if !slices.ContainsFunc(customers, func(c Condition) bool { return c.Customer.Tenant != tenant }) {
		f.Command += " --tenant " + terminal.Quote(tenant)
	}
	for _, c := range customers {
		f.explains = append(f.explains, c.subject)
	}
	return []Finding{f}
}
