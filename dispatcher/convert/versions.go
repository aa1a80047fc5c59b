// Package convert gives each destination the version of a payload that it has chosen. It converts down, one version at
// a time, and never up. It does no I/O and starts no goroutine.
package convert

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/cdc-relay/cdc-relay/internal/lib/glob"
	"github.com/cdc-relay/cdc-relay/internal/lib/jq"
	"github.com/cdc-relay/cdc-relay/internal/outbox/eventtypes"
)

// Latest is the version of a destination that gets each payload as it was written.
const Latest = "latest"

// Version is a version of the payloads, with its changes since the version before.
type Version struct {
	Name    string   `json:"name"`
	Changes []Change `json:"changes,omitempty"`
}

// Change is one difference between a version and the version before.
type Change struct {
	EventTypes   []string        `json:"event_types"` // globs
	Description  string          `json:"description,omitempty"`
	Down         string          `json:"down"`                    // jq program to the version before
	SchemaBefore json.RawMessage `json:"schema_before,omitempty"` // of the one type in EventTypes; may be nil
}

// Versions are the compiled versions of an installation. Nil stands for an installation without versions. Versions is
// safe for concurrent use.
type Versions struct {
	All     []Version // the oldest first
	Current string    // the version that the application writes

	steps [][]step // for each of All
}

type step struct {
	Change
	types glob.Matcher
	down  *jq.Program
}

// ChangeError is a mistake in a change.
type ChangeError struct {
	Version, Change int // indexes
	Key             string
	Err             error
}

func (e *ChangeError) Error() string { return e.Err.Error() }

// New compiles versions, or returns a *ChangeError. It returns nil for none.
func New(all []Version, current string) (*Versions, error) {
	if len(all) == 0 {
		return nil, nil
	}
	v := &Versions{All: all, Current: current, steps: make([][]step, len(all))}
	for i, version := range all {
		for j, c := range version.Changes {
			types, err := glob.NewMatcher(c.EventTypes)
			if err != nil {
				return nil, &ChangeError{i, j, "event_types", err}
			}
			down, err := jq.Compile(c.Down, false)
			if err != nil {
				return nil, &ChangeError{i, j, "down", err}
			}
			v.steps[i] = append(v.steps[i], step{c, types, down})
		}
	}
	return v, nil
}

// Names returns the names of all versions, the oldest first.
func (v *Versions) Names() (names []string) {
	if v != nil {
		for _, version := range v.All {
			names = append(names, version.Name)
		}
	}
	return names
}

// Offered returns the versions up to the current one. No customer may learn of a later one.
func (v *Versions) Offered() []Version {
	if v == nil {
		return nil
	}
	return v.All[:v.index(v.Current)+1]
}

// Newest returns the name of the last version, which the catalog describes.
func (v *Versions) Newest() string { return v.All[len(v.All)-1].Name }

// index returns the place of a version, or -1. The name "" stands for the first.
func (v *Versions) index(name string) int {
	if name == "" {
		return 0
	}
	return slices.IndexFunc(v.All, func(version Version) bool { return version.Name == name })
}

// touches reports whether a type has a change after one version, up to another.
func (v *Versions) touches(eventType string, after, upTo int) bool {
	for _, steps := range v.steps[after+1 : upTo+1] {
		if slices.ContainsFunc(steps, func(s step) bool { return s.types.Match(eventType) }) {
			return true
		}
	}
	return false
}

// down converts a payload from a version to an earlier one. It applies each version's changes in their order.
func (v *Versions) down(from, to int, payload []byte, event jq.Event) ([]byte, error) {
	var programs []*jq.Program
	var places []ChangeError
	for version := from; version > to; version-- {
		for i, s := range v.steps[version] {
			if s.types.Match(event["type"]) {
				programs, places = append(programs, s.down), append(places, ChangeError{Version: version, Change: i})
			}
		}
	}
	if len(programs) == 0 {
		return payload, nil
	}
	// All destinations share the result, so none of them may cancel the work. The programs have a time limit.
	converted, i, err := jq.Chain(context.Background(), programs, payload, event)
	if err != nil {
		at := places[i].Version
		err = fmt.Errorf("convert the payload from version %s to %s: %w", v.All[at].Name, v.All[at-1].Name, err)
		return nil, &ChangeError{at, places[i].Change, "down", err}
	}
	return converted, nil
}

// Catalog returns a catalog of the newest version as it is in an earlier one. A changed type has no schema unless a
// change states it. An error is a *ChangeError.
func (v *Versions) Catalog(newest eventtypes.Catalog, version string) (_ eventtypes.Catalog, err error) {
	if v == nil {
		return newest, nil
	}
	catalog := slices.Clone(newest)
	for from := len(v.All) - 1; from > max(0, v.index(version)); from-- {
		for i := range catalog {
			if err := v.typeBefore(from, &catalog[i]); err != nil {
				return nil, err
			}
		}
	}
	return catalog, nil
}

func (v *Versions) typeBefore(from int, t *eventtypes.Type) (err error) {
	if !v.touches(t.Name, from-1, from) {
		return nil
	}
	t.Schema = nil
	for _, s := range v.steps[from] {
		if s.SchemaBefore != nil && s.types.Match(t.Name) {
			t.Schema = s.SchemaBefore
		}
	}
	if t.Example != nil {
		t.Example, err = v.down(from, from-1, t.Example, exampleEvent(t.Name))
	}
	if err, failed := err.(*ChangeError); failed {
		err.Err = fmt.Errorf("fails for the example of %s: %w", t.Name, err.Err)
		return err
	}
	return nil
}

func exampleEvent(eventType string) jq.Event {
	return jq.Event{
		"id": "example", "type": eventType, "aggregate_type": "test", "aggregate_id": "example", "tenant": "example",
		"committed_at": "2000-01-01T00:00:00Z",
	}
}
