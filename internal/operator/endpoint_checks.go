package operator

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/cdc-relay/cdc-relay/internal/lib/glob"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/outbox/eventtypes"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

// This file has the checks that commands, the admin API and the admin page share with the portal.

const maxDescription = 200 // characters

// CheckDescription returns an error, meant also for customers, if a destination can't have a description.
func CheckDescription(text string) error {
	isOneLine := utf8.ValidString(text) && !strings.ContainsFunc(strings.TrimSpace(text), unicode.IsControl)
	if !isOneLine || utf8.RuneCountInString(text) > maxDescription {
		return Invalidf("the description must be one line of at most %d characters", maxDescription)
	}
	return nil
}

// ErrUnknownEventType is returned for a subscription that the catalog doesn't cover. The type follows its text.
var ErrUnknownEventType = errors.New("there is no event type")

// checkSubscription checks the new event types of a tenant's endpoint. If customers choose from a catalog, an operator
// does too, but may also write patterns, and name the types that the portal doesn't offer.
func (s *Destinations) checkSubscription(before, after destination.Row) error {
	if !after.IsTenantEndpoint() || len(s.o.Contract().PortalCatalog("")) == 0 {
		return nil
	}
	catalog := s.Catalog()
	for _, entry := range after.RealTypes() {
		if !slices.Contains(before.EventTypes, entry) && !isCatalogued(catalog, entry) {
			return hint.Wrap(InvalidError{fmt.Errorf("event_types: %w %q", ErrUnknownEventType, entry)},
				"cdc-relay catalog list shows the types; to add one, put it into event_types or portal.event_types")
		}
	}
	return nil
}

// isCatalogued reports whether an entry of a subscription selects a type of the catalog, or the relay's notices. The
// catalog may have patterns too.
func isCatalogued(catalog eventtypes.Catalog, entry string) bool {
	matches := func(pattern, name string) bool {
		m, err := glob.NewMatcher([]string{pattern})
		return err == nil && m.Match(name)
	}
	isNotice := strings.HasPrefix(entry, destination.NoticePrefix)
	return isNotice || slices.ContainsFunc(catalog, func(t eventtypes.Type) bool {
		return matches(entry, t.Name) || matches(t.Name, entry)
	})
}
