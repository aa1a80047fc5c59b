package status

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

// Customer identifies an endpoint that a customer has added in the portal. Its name is generated, and says little.
type Customer struct{ Name, Tenant, Description string }

// String returns the tenant, with the customer's description of the endpoint.
func (c Customer) String() string {
	if c.Description == "" {
		return c.Tenant
	}
	return c.Tenant + " (" + c.Description + ")"
}

// CustomerOf returns the customer of a destination that needs attention; nil if the destination is your own.
func (o Overview) CustomerOf(name string) *Customer {
	if c, isCustomer := o.customers[name]; isCustomer {
		return &c
	}
	return nil
}

// troubledCustomers returns, by name, the customers' endpoints among the destinations that need attention. It leaves
// out an invalid one, which only an operator can correct.
func (r *Reader) troubledCustomers(ctx context.Context, all []Destination) (map[string]Customer, error) {
	var names []string
	for _, d := range all {
		if d.Condition.Level != OK && d.Condition.State != Invalid {
			names = append(names, d.Name)
		}
	}
	if !r.o.Dynamic || len(names) == 0 {
		return nil, nil
	}
	found, err := postgres.Select(ctx, r.o.Pool, "look up customers' endpoints", pgx.RowToStructByPos[Customer],
		r.o.Provision.Expand(`SELECT d.name, d.tenant, left(coalesce(p.description, ''), 40) FROM {schema}.destinations d
			LEFT JOIN {schema}.endpoint_profiles p ON p.destination_id = d.id
			WHERE d.name = ANY ($1) AND d.tenant IS NOT NULL`), names)
	customers := make(map[string]Customer, len(found))
	for _, c := range found {
		if (destination.Row{Name: c.Name, Tenant: &c.Tenant}).HasPortalName() {
			customers[c.Name] = c
		}
	}
	return customers, err
}

// customerFindings sums up customers' endpoints in one warning. Some of them always fail, and only their owners can
// repair them.
func customerFindings(customers []Customer) []Finding {
	if len(customers) == 0 {
		return nil
	}
	const maxNamed = 3
	var named []string
	for _, c := range customers[:min(len(customers), maxNamed)] {
		named = append(named, c.String())
	}
	list := strings.Join(named, ", ")
	if more := len(customers) - maxNamed; more > 0 {
		list += " and " + FormatCount(int64(more)) + " more"
	}
	count := plural(int64(len(customers)), "customer's endpoint needs", "customers' endpoints need")
	return []Finding{{
		Level: Warning, Sentence: count + " attention: " + list, Command: "cdc-relay dlq causes",
		NextStep: "The portal shows each customer the cause, and the relay keeps retrying",
	}}
}
