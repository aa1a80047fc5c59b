package destination

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// AllNotices, beside other event types, is how the portal stores that a customer wants the relay's notices.
const AllNotices = NoticePrefix + "*"

// WholeCatalog, beside the types that the portal offered at the time, is how it stores that a customer wants all event
// types, including later ones. Release 0.3.0 takes it for a type that no event has, and sends only the listed ones.
const WholeCatalog = "portal:all-event-types"

// FollowsCatalog reports whether the row receives the types that the portal offers now, instead of its own.
func (r Row) FollowsCatalog() bool {
	return r.Tenant != nil && slices.Contains(r.EventTypes, WholeCatalog)
}

// Subscription returns the event types of a customer's endpoint, and whether it receives notices besides them.
func (r Row) Subscription() (types []string, notices bool) {
	types = append([]string{}, r.EventTypes...)
	if i := slices.Index(types, AllNotices); i >= 0 && len(types) > 1 {
		return slices.Delete(types, i, i+1), true
	}
	return types, false
}

var portalSuffix = regexp.MustCompile(`^[a-z2-7]{10}$`)

// HasPortalName reports whether the row is named as the portal names those that it adds.
func (r Row) HasPortalName() bool {
	suffix, ofTenant := strings.CutPrefix(r.Name, r.TenantName()+"-")
	return ofTenant && portalSuffix.MatchString(suffix)
}

// Unlisted is an event type that endpoints receive although the portal doesn't offer it.
type Unlisted struct {
	EventType string
	Count     int
	Names     []string // Only the first ten are listed.
}

// UnlistedHint says how to end an Unlisted.
const UnlistedHint = "add the type to portal.event_types, or remove it with cdc-relay destination set NAME --event-type"

// String implements fmt.Stringer.
func (u Unlisted) String() string {
	return fmt.Sprintf("%d endpoints receive events of type %q, which portal.event_types lacks: %s",
		u.Count, u.EventType, strings.Join(u.Names, ", "))
}

// Unlisted returns the types of tenants' active endpoints that a catalog lacks, at most 20. An empty catalog has all.
func (s *Store) Unlisted(ctx context.Context, catalog []string) ([]Unlisted, error) {
	if len(catalog) == 0 {
		return nil, nil
	}
	return postgres.Select(ctx, s.o.Database, "look for event types that the portal doesn't offer",
		pgx.RowToStructByPos[Unlisted], s.sql(`SELECT t, count(*), (array_agg(d.name ORDER BY d.name))[:10]
		FROM {schema}.destinations d, unnest(coalesce(nullif(d.event_types, '{}'), '{*}')) t
		WHERE d.tenant IS NOT NULL AND d.kind = 'http' AND d.state = 'ACTIVE' AND t <> ALL ($1) AND t <> $2
			AND $3 <> ALL (d.event_types)
		GROUP BY t ORDER BY 2 DESC, t LIMIT 20`), catalog, AllNotices, WholeCatalog)
}
