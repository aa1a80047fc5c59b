package operator

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

// DestinationChange changes a dynamic destination. Fields that are nil do not change.
type DestinationChange struct {
	Tenant         *string   `json:"tenant,omitempty"`
	AllTenants     *bool     `json:"all_tenants,omitempty"` // true removes the tenant
	Description    *string   `json:"description,omitempty"`
	Kind           *string   `json:"kind,omitempty"`
	URL            *string   `json:"url,omitempty"`
	Secrets        *[]string `json:"secrets,omitempty"`
	EventTypes     *[]string `json:"event_types,omitempty"`
	AggregateTypes *[]string `json:"aggregate_types,omitempty"`
	Expression     *string   `json:"expression,omitempty"` // "true" removes the expression
	// Only the given keys of the settings change; null removes a key.
	Settings map[string]json.RawMessage `json:"settings,omitempty"`

	// ClaimsTypes says that the operator has written each of EventTypes. A form or a client of the API sends back the list
	// that it has read, so without ClaimsTypes the entries that a customer has chosen stay the customer's.
	ClaimsTypes bool `json:"-"`
}

// ParsePatterns reads the lists of patterns of a flag or a form. A blank text becomes an empty pattern, which a change
// refuses, and not the empty list, which means all.
func ParsePatterns(texts ...string) *[]string {
	patterns := []string{}
	for _, text := range texts {
		items := parse.List(text)
		if len(items) == 0 && strings.TrimSpace(text) != "[]" {
			items = []string{""}
		}
		patterns = append(patterns, items...)
	}
	return &patterns
}

// maxTextBytes limits a tenant, an entry of a subscription, and each free text of an action, such as its reason.
const maxTextBytes = 2000

func checkLength(name, text string) error {
	if len(text) > maxTextBytes {
		return Invalidf("%s: has %d bytes; the limit is %d", name, len(text), maxTextBytes)
	}
	return nil
}

func isBlank(text string) bool { return parse.Trim(text) == "" }

func errEmptyTenant() error {
	return hint.Wrap(Invalidf("tenant: is empty"), `name the tenant; for the events of every tenant, pass --all-tenants, `+
		`send "all_tenants": true, or check "All tenants"`)
}

func (c DestinationChange) isForAllTenants() bool { return c.AllTenants != nil && *c.AllTenants }

// check refuses values above their limits, and empty values. These often come from a variable that isn't set, and would
// give the destination more events, or more of each event.
func (c DestinationChange) check() error {
	switch hasTenant := c.Tenant != nil && !isBlank(*c.Tenant); {
	case hasTenant && c.isForAllTenants():
		return hint.Wrap(Invalidf("tenant: the change has both a tenant and all tenants"), "remove one of them")
	case c.Tenant != nil && !hasTenant && !c.isForAllTenants():
		return errEmptyTenant()
	case hasTenant && len(*c.Tenant) > maxTextBytes:
		return checkLength("tenant", *c.Tenant)
	case c.Expression != nil && isBlank(*c.Expression):
		return hint.Wrap(Invalidf("expression: is empty"), "to receive events whatever their content, set it to true")
	}
	if c.Description != nil {
		if err := CheckDescription(*c.Description); err != nil {
			return err
		}
	}
	var transform *string
	if json.Unmarshal(c.Settings["transform"], &transform) == nil && transform != nil && isBlank(*transform) {
		return hint.Wrap(Invalidf("settings: transform: is empty"), "to send the whole payload, set it to null")
	}
	if err := checkPatterns("event_types", c.EventTypes); err != nil {
		return err
	}
	if err := checkPatterns("aggregate_types", c.AggregateTypes); err != nil || c.Secrets == nil {
		return err
	}
	return checkSecretLimits(*c.Secrets)
}

func checkPatterns(name string, patterns *[]string) error {
	if patterns == nil {
		return nil
	}
	for _, pattern := range *patterns {
		if isBlank(pattern) {
			return hint.Wrap(Invalidf("%s: has an empty entry", name), "for all types, write '*'")
		}
		if err := checkLength(name, pattern); err != nil {
			return err
		}
	}
	return nil
}

func checkSecretLimits(secrets []string) error {
	if len(secrets) > destination.MaxSecrets {
		return Invalidf("secrets: has %d entries; the limit is %d", len(secrets), destination.MaxSecrets)
	}
	for i, secret := range secrets {
		if len(secret) > destination.MaxSecretBytes {
			return Invalidf("secret %d has %d bytes; the limit is %d", i+1, len(secret), destination.MaxSecretBytes)
		}
	}
	return nil
}

func assign[T any](to *T, value *T) {
	if value != nil {
		*to = *value
	}
}

// apply changes a row. Hidden values in the change are replaced by the values of stored.
func (c DestinationChange) apply(r *destination.Row, stored destination.Row) error {
	tenant := r.TenantName()
	if c.isForAllTenants() {
		r.Tenant = nil
	} else if c.Tenant != nil {
		r.Tenant = c.Tenant
	}
	if c.Description != nil {
		r.Description = strings.TrimSpace(*c.Description)
	} else if r.TenantName() != tenant {
		r.Description = "" // One customer's words don't pass to another.
	}
	if c.Expression != nil {
		r.Expression = c.Expression
		if strings.TrimSpace(*c.Expression) == "true" {
			r.Expression = nil
		}
	}
	assign(&r.Kind, c.Kind)
	// A caller that sends back the types that it has read must not end a subscription to all types.
	if c.EventTypes != nil && !(r.FollowsCatalog() && slices.Equal(*c.EventTypes, r.RealTypes())) {
		r.SetTypes(*c.EventTypes)
		if c.ClaimsTypes {
			r.ChosenTypes = nil
		}
	}
	assign(&r.AggregateTypes, c.AggregateTypes)
	if c.Secrets != nil {
		r.Secrets, r.OldSecretsUntil = *c.Secrets, nil // End the rotation, which would keep only the first secret.
	}
	if c.URL != nil {
		address, complete := destination.RestoreURL(*c.URL, stored.URL)
		if !complete {
			return Invalidf("url: %w", destination.ErrHidden)
		}
		r.URL = address
	}
	if err := c.applySettings(r, stored); err != nil {
		return err
	}
	moved := slices.DeleteFunc(destination.MovedCredentials(stored, *r), func(key string) bool {
		return destination.StatesInFull(c.Settings, key)
	})
	if len(moved) > 0 {
		return hint.Wrap(Invalidf("the stored %s would go to a new host", strings.Join(moved, " and ")),
			"in the same change, give the real values again or remove them, as in cdc-relay destination set NAME --url URL "+
				"--set "+strings.Join(moved, "=null --set ")+"=null; the API has them in settings")
	}
	return nil
}

func (c DestinationChange) applySettings(r *destination.Row, stored destination.Row) error {
	if len(c.Settings) == 0 {
		return nil
	}
	settings := make(map[string]json.RawMessage)
	if len(r.Settings) > 0 {
		if err := json.Unmarshal(r.Settings, &settings); err != nil {
			return fmt.Errorf("settings of destination %s: %w", r.Name, err)
		}
	}
	maps.Copy(settings, c.Settings)
	maps.DeleteFunc(settings, func(_ string, value json.RawMessage) bool { return string(value) == "null" })
	merged, err := json.Marshal(settings)
	if err != nil {
		return err
	}
	r.Settings, err = destination.RestoreSettings(merged, stored.Settings)
	if err != nil {
		return InvalidError{err}
	}
	return nil
}

// recordedChange is a change as the audit log records it: without secrets, and of the settings only the keys.
type recordedChange struct {
	DestinationChange
	Secrets  *int     `json:"secrets,omitempty"` // only the number of secrets
	Settings []string `json:"settings,omitempty"`
}

func (c DestinationChange) recorded() recordedChange {
	r := recordedChange{DestinationChange: c, Settings: slices.Sorted(maps.Keys(c.Settings))}
	if c.URL != nil {
		r.URL = new(destination.HideURL(*c.URL))
	}
	if c.Secrets != nil {
		r.Secrets = new(len(*c.Secrets))
	}
	return r
}
