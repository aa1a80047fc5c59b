package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
)

// Entities has the actions on the states of inbound entities.
type Entities struct {
	*Inbound
	machines []inbox.Machine
}

// Entities returns the actions on the entities of the config's machines.
func (s *Inbound) Entities(machines []inbox.Machine) *Entities { return &Entities{s, machines} }

// EntityName selects the entities with a key. Tenant and Machine are needed only if several have it.
type EntityName struct {
	Key     string `json:"entity_key"`
	Tenant  string `json:"tenant,omitempty"`
	Machine string `json:"machine,omitempty"`
}

// The errors of a name that doesn't fit exactly one entity. They quote no stored key, since admin.redact may hide it.
var (
	ErrUnknownEntity   = errors.New("no such entity: it has neither a state nor unfinished events")
	ErrAmbiguousEntity = errors.New("several entities have this key, so nothing was changed")
)

// selectMachines returns the machines that a name may mean.
func (s *Entities) selectMachines(n EntityName) ([]inbox.Machine, error) {
	var names []string
	for _, m := range s.machines {
		if m.Name == n.Machine {
			return []inbox.Machine{m}, nil
		}
		names = append(names, m.Name)
	}
	switch {
	case len(names) == 0:
		return nil, Invalidf("entities have no states, because the config has no inbox.machines")
	case n.Machine != "":
		return nil, Invalidf("there is no machine %q; there are %s", n.Machine, strings.Join(names, ", "))
	}
	return s.machines, nil
}

// StatesOf returns the states of a machine.
func (s *Entities) StatesOf(machine string) []string {
	for _, m := range s.machines {
		if m.Name == machine {
			return m.States
		}
	}
	return nil
}

// Find returns the entities that have a state or unfinished events.
func (s *Entities) Find(ctx context.Context, n EntityName) ([]inbox.Entity, error) {
	if isBlank(n.Key) {
		return nil, Invalidf("entity_key is empty; name the entity")
	}
	machines, err := s.selectMachines(n)
	if err != nil {
		return nil, err
	}
	all := []inbox.Entity{}
	for _, m := range machines {
		found, err := s.manager().Entities(ctx, m, n.Key, n.Tenant)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

// StateRequest asks for a new state of one entity.
type StateRequest struct {
	EntityName
	State string `json:"state"`
	// Create accepts an entity that has neither a state nor events, such as one that is older than its machine.
	Create bool `json:"create,omitempty"`
}

// StateResult is an entity with its new state. Its counts are from before the change.
type StateResult struct {
	inbox.Entity
	inbox.StateChange
}

// Set replaces the state of exactly one entity, and wakes its deferred events.
func (s *Entities) Set(ctx context.Context, actor string, r StateRequest) (done StateResult, err error) {
	if err := errors.Join(checkLength("entity_key", r.Key), checkLength("tenant", r.Tenant)); err != nil {
		return done, err
	}
	done.Entity, err = s.resolve(ctx, r)
	if err != nil {
		return done, err
	}
	machine := s.machines[slices.IndexFunc(s.machines, func(m inbox.Machine) bool { return m.Name == done.Machine })]
	if !slices.Contains(machine.States, r.State) {
		return done, Invalidf("machine %s has no state %q; there are %s", machine.Name, r.State,
			strings.Join(machine.States, ", "))
	}
	if err := requireReason(ctx); err != nil {
		return done, err
	}
	subject := "entity " + done.Key
	if done.Tenant != "" {
		subject += " of tenant " + done.Tenant
	}
	detail := StateRequest{EntityName: EntityName{done.Key, done.Tenant, done.Machine}, State: r.State}
	err = s.Audit(ctx, Intent{actor, "inbox.entity_set", subject, detail}, func() (string, error) {
		done.StateChange, err = s.manager().SetState(ctx, machine, done.Entity, r.State)
		return fmt.Sprintf("from %s to %s; %d woken", done.Before, r.State, done.Woken), err
	})
	done.State, done.UpdatedAt, done.Provisional = r.State, new(s.o.Now()), false
	return done, err
}

// resolve returns the one entity that a request means.
func (s *Entities) resolve(ctx context.Context, r StateRequest) (inbox.Entity, error) {
	found, err := s.Find(ctx, r.EntityName)
	if err != nil {
		return inbox.Entity{}, err
	}
	if len(found) == 0 {
		machines, _ := s.selectMachines(r.EntityName) // Find has checked the name.
		for _, m := range machines {
			found = append(found, s.manager().PossibleEntities(m, r.Key, r.Tenant)...)
		}
		if len(found) == 0 {
			return inbox.Entity{}, hint.Wrap(ErrUnknownEntity, "the machine's entities belong to no tenant; leave it out")
		}
		if !r.Create {
			return inbox.Entity{}, hint.Wrap(ErrUnknownEntity,
				`check the key and the tenant; for a new entity, pass --create, or send "create": true`)
		}
	}
	if len(found) > 1 {
		return inbox.Entity{}, hint.Wrap(ErrAmbiguousEntity,
			"name its tenant or its machine; cdc-relay inbox entity show lists them")
	}
	return found[0], nil
}
