package operator

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

// DestinationChange changes a dynamic destination. Fields that are nil do not change.
type DestinationChange struct {
	Tenant         *string   `json:"tenant,omitempty"` // "" removes the tenant
	Kind           *string   `json:"kind,omitempty"`
	URL            *string   `json:"url,omitempty"`
	Secrets        *[]string `json:"secrets,omitempty"`
	EventTypes     *[]string `json:"event_types,omitempty"`
	AggregateTypes *[]string `json:"aggregate_types,omitempty"`
	Expression     *string   `json:"expression,omitempty"` // "" removes the expression
	// Only the given keys of the settings change; null removes a key.
	Settings map[string]json.RawMessage `json:"settings,omitempty"`
}

func assign[T any](to *T, value *T) {
	if value != nil {
		*to = *value
	}
}

// changeOptional returns the new value of a column in which "" is stored as NULL.
func changeOptional(current, value *string) *string {
	if value != nil && *value == "" {
		return nil
	}
	return cmp.Or(value, current)
}

// apply changes a row. Hidden values in the change are replaced by the values of stored.
func (c DestinationChange) apply(r *destination.Row, stored destination.Row) error {
	r.Tenant = changeOptional(r.Tenant, c.Tenant)
	r.Expression = changeOptional(r.Expression, c.Expression)
	assign(&r.Kind, c.Kind)
	// A caller that sends back the types that it has read must not end a subscription to all types.
	if c.EventTypes != nil && !(r.FollowsCatalog() && slices.Equal(*c.EventTypes, r.RealTypes())) {
		r.EventTypes = *c.EventTypes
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

// WithSecret is a destination with a secret that was just created. No other result contains the secret.
type WithSecret struct {
	Destination
	Secret string `json:"secret,omitempty"`
}

// Add adds a dynamic destination. Without a given secret it creates one, and returns it this once.
func (s *Destinations) Add(ctx context.Context, actor, name string, c DestinationChange) (WithSecret, error) {
	if !s.o.Dynamic {
		return WithSecret{}, ErrNoDynamic
	}
	r, err := s.newRow(ctx, name, c)
	if err != nil {
		return WithSecret{}, err
	}
	running, err := s.status.Instances(ctx)
	if err != nil {
		return WithSecret{}, err
	}
	secret := ""
	if len(r.Secrets) == 0 && r.IsHTTP() { // Queues authenticate publishers themselves.
		secret, err = s.NewSecret(r)
		if err != nil {
			return WithSecret{}, err
		}
		r.Secrets = []string{secret}
	}
	if err := s.checkRow(r, running); err != nil {
		return WithSecret{}, err
	}
	i := Intent{actor, "destination.add", name, c.recorded()}
	if err := s.Audit(ctx, i, func() (string, error) { return "added", s.o.Rows.Add(ctx, r) }); err != nil {
		return WithSecret{}, err
	}
	s.warnOfInternalTypes(ctx, r)
	added, err := s.Get(ctx, name)
	return WithSecret{added, secret}, err
}

// newRow returns the row of a new destination. A client that copies another destination sends hidden values. newRow
// takes the real values from the destinations of the same tenant at the same host, if all destinations that have these
// values agree.
func (s *Destinations) newRow(ctx context.Context, name string, c DestinationChange) (destination.Row, error) {
	empty := destination.Row{Name: name, Kind: "http", State: destination.Active}
	r := empty
	hidden := c.apply(&r, empty)
	if !errors.Is(hidden, destination.ErrHidden) || c.URL == nil {
		return r, hidden
	}
	neighbours, err := s.o.Rows.Neighbours(ctx, destination.Row{Tenant: r.Tenant, URL: *c.URL})
	if err != nil {
		return r, err
	}
	source := ""
	for _, stored := range neighbours {
		copied := empty
		if c.apply(&copied, stored) != nil {
			continue
		}
		if source != "" && copied.Effect() != r.Effect() {
			return r, hidden
		}
		r, source = copied, stored.Name
	}
	if source == "" || warn(ctx, fmt.Errorf("the hidden values are those of destination %s", source)) != nil {
		return r, hidden
	}
	return r, nil
}

// Change changes a dynamic destination. An INVALID destination becomes ACTIVE. If stored credentials would
// go to a new host, the result is a warning and not an error, because clients move an endpoint by changing only its
// URL.
func (s *Destinations) Change(
	ctx context.Context, actor, name string, c DestinationChange,
) (changed Destination, warnings []string, err error) {
	var moved []string
	i := Intent{actor, "destination.set", name, c.recorded()}
	changed, err = s.changeRow(ctx, i, "changed", func(r *destination.Row) error {
		if r.State == destination.Invalid {
			r.State, r.StateReason = destination.Active, ""
		}
		before := *r
		err := c.apply(r, before)
		moved = destination.MovedCredentials(before, *r)
		if c.EventTypes != nil || c.Tenant != nil {
			s.warnOfInternalTypes(ctx, *r)
		}
		return err
	})
	if err == nil && len(moved) > 0 {
		const warning = "the new URL receives the stored %s; if it must not, remove and revoke these credentials"
		warnings = append(warnings, fmt.Sprintf(warning, strings.Join(moved, " and ")))
	}
	warning := cmp.Or(changed.RotationWarning, changed.OverlapWarning)
	if err == nil && c.Secrets != nil && len(*c.Secrets) > 1 && warning != "" {
		warnings = append(warnings, warning)
	}
	return changed, warnings, err
}

// changeRow changes a dynamic destination, and rejects an invalid result unless the destination is disabled.
func (s *Destinations) changeRow(
	ctx context.Context, i Intent, outcome string, change func(*destination.Row) error,
) (changed Destination, err error) {
	if err := s.requireDynamic(ctx, i.Subject); err != nil {
		return changed, err
	}
	running, err := s.status.Instances(ctx)
	if err != nil {
		return changed, err
	}
	err = s.Audit(ctx, i, func() (string, error) {
		r, err := s.o.Rows.Change(ctx, i.Subject, func(r *destination.Row) error {
			if err := change(r); err != nil || r.State == destination.Disabled {
				return err
			}
			return s.checkRow(*r, running)
		})
		changed = s.showDynamic(r)
		return outcome, err
	})
	return changed, err
}

// requireDynamic rejects static and unknown destinations.
func (s *Destinations) requireDynamic(ctx context.Context, name string) error {
	id, err := s.dynamicID(ctx, name)
	if err == nil && id == "" {
		err = fmt.Errorf("%w: %q", ErrStatic, name)
	}
	return err
}

// Enable sends events to a disabled destination again, from the next commit on.
func (s *Destinations) Enable(ctx context.Context, actor, name, because string) error {
	i := Intent{actor, "destination.enable", name, reason{because}}
	_, err := s.changeRow(ctx, i, "enabled", func(r *destination.Row) error {
		r.State, r.StateReason = destination.Active, ""
		return nil
	})
	return err
}

// MissedSince returns the time from which a recovery sends a dynamic destination all that it has missed while it was
// disabled or invalid; nil if it has missed nothing.
func (s *Destinations) MissedSince(ctx context.Context, name string) (*time.Time, error) {
	return postgres.Get[*time.Time](ctx, s.o.Pool, "read the gaps of destination "+name,
		s.o.Provision.Expand(`SELECT min(g.recover_since) FROM {schema}.destination_gaps g
		JOIN {schema}.destinations d ON d.id = g.destination_id WHERE d.name = $1 AND g.ended_at IS NULL`), name)
}

// Disable sends no more events to a destination. Its parked events become dead letters.
func (s *Destinations) Disable(ctx context.Context, actor, name, because string) error {
	because = cmp.Or(because, "disabled by hand")
	i := Intent{actor, "destination.disable", name, reason{because}}
	_, err := s.changeRow(ctx, i, "disabled", func(r *destination.Row) error {
		r.State, r.StateReason = destination.Disabled, because
		return nil
	})
	return err
}

// Remove deletes a dynamic destination. Its parked events become dead letters.
func (s *Destinations) Remove(ctx context.Context, actor, name, because string) error {
	if err := s.requireDynamic(ctx, name); err != nil {
		return err
	}
	return s.Audit(ctx, Intent{actor, "destination.remove", name, reason{because}}, func() (string, error) {
		return "removed", s.o.Rows.Remove(ctx, name)
	})
}

// Sealed counts the rows whose secrets Seal has changed.
type Sealed struct {
	Destinations int  `json:"sealed"`
	Tenants      *int `json:"sealed_tenants,omitempty"` // nil unless a partner has tenant_secrets
}

// Seal encrypts the secrets of dynamic destinations and of the tenants of partners with the current key.
func (s *Destinations) Seal(ctx context.Context, actor string) (sealed Sealed, err error) {
	hasTenants := len(s.partnersWithTenants()) > 0
	if !s.o.Dynamic && !hasTenants {
		return sealed, ErrNoDynamic
	}
	err = s.Audit(ctx, Intent{actor, "destination.seal", "", nil}, func() (outcome string, err error) {
		if s.o.Dynamic {
			sealed.Destinations, err = s.o.Rows.SealAll(ctx)
		}
		outcome = fmt.Sprintf("%d sealed", sealed.Destinations)
		if !hasTenants {
			return outcome, err
		}
		n, ofTenants := s.sealTenants(ctx)
		sealed.Tenants = &n
		return fmt.Sprintf("%s, and %d in inbox_tenants", outcome, n), errors.Join(err, ofTenants)
	})
	return sealed, err
}

// Warnings returns the probable mistakes of a change. An empty tenant often comes from a variable that isn't set.
func (c DestinationChange) Warnings() []string {
	if c.Tenant != nil && *c.Tenant == "" {
		return []string{"tenant is empty, so the destination receives the events of all tenants"}
	}
	return nil
}
