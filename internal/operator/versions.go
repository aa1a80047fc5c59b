package operator

import (
	"cmp"
	"context"
	"slices"

	"github.com/cdc-relay/cdc-relay/dispatcher/convert"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/outbox/eventtypes"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

// Contract is the part of the config that describes the payloads.
type Contract interface {
	Versions() *convert.Versions
	CatalogIn(version string) (eventtypes.Catalog, error)
	PortalCatalog(version string) eventtypes.Catalog // empty if customers can choose any type
	ExportCatalog(eventtypes.Export) (document map[string]any, isEmpty bool, _ error)
}

// Contract returns the contract of the present config.
func (s *Service) Contract() Contract { return s.o.Contract() }

// Catalog returns the configured event types, in the version that the application writes.
func (c *core) Catalog() eventtypes.Catalog {
	catalog, _ := c.o.Contract().CatalogIn("") // The config's check has converted each example.
	return catalog
}

// PinNew gives a new row the current version, unless the row states one.
func (s *Destinations) PinNew(r *destination.Row) error {
	if versions := s.o.Contract().Versions(); versions != nil && r.PayloadVersion() == "" {
		r.SetPayloadVersion(versions.Current)
	}
	return s.checkNewPin("", *r)
}

// checkNewPin refuses a change to a version that the application doesn't write yet.
func (s *Destinations) checkNewPin(before string, r destination.Row) error {
	versions, chosen := s.o.Contract().Versions(), r.PayloadVersion()
	if chosen != before && slices.Index(versions.Names(), chosen) >= len(versions.Offered()) {
		return Invalidf("payload_version %s is later than current_payload_version, %s", chosen, versions.Current)
	}
	return nil
}

// VersionUse says how many destinations have a payload version.
type VersionUse struct {
	Name      string   `json:"name"`
	IsCurrent bool     `json:"current"`
	Static    int      `json:"static_destinations"`
	Dynamic   int      `json:"dynamic_destinations"`
	Changes   []string `json:"changes"` // their descriptions
}

// VersionUses returns the configured versions, the oldest first, and then latest if a destination has that.
func (s *Destinations) VersionUses(ctx context.Context) ([]VersionUse, error) {
	versions, all := s.o.Contract().Versions(), []VersionUse{}
	if versions == nil {
		return all, nil
	}
	dynamic, err := postgres.Map[string, int](ctx, s.o.Pool, "count the destinations of each payload version",
		s.o.Provision.Expand(`SELECT coalesce(nullif(settings ->> 'payload_version', ''), $1), count(*)
			FROM {schema}.destinations GROUP BY 1`), versions.All[0].Name)
	static := make(map[string]int)
	for _, d := range s.o.Definitions() {
		static[d.PayloadVersion]++
	}
	for _, v := range append(slices.Clone(versions.All), convert.Version{Name: convert.Latest}) {
		use := VersionUse{v.Name, v.Name == versions.Current, static[v.Name], dynamic[v.Name], []string{}}
		for _, c := range v.Changes {
			use.Changes = append(use.Changes, cmp.Or(c.Description, c.Down))
		}
		if v.Name != convert.Latest || use.Static+use.Dynamic > 0 {
			all = append(all, use)
		}
	}
	return all, err
}

// schemaChecker checks each event against the schema of the version that the event states.
type schemaChecker struct {
	contract  Contract
	byVersion map[string]*eventtypes.Checker
}

func (c *core) newSchemaChecker() schemaChecker {
	return schemaChecker{c.o.Contract(), make(map[string]*eventtypes.Checker)}
}

func (c schemaChecker) check(e *outbox.Event) (problems []string, _ error) {
	var version string
	if versions := c.contract.Versions(); versions != nil {
		stated, err := convert.Stated(e)
		if err != nil {
			return []string{err.Error()}, nil
		}
		version = cmp.Or(stated, versions.All[0].Name)
	}
	if c.byVersion[version] == nil {
		catalog, err := c.contract.CatalogIn(version)
		if err != nil {
			return []string{err.Error()}, nil
		}
		c.byVersion[version] = catalog.NewChecker()
	}
	return c.byVersion[version].Check(e.EventType, e.Payload)
}

// VersionOf returns the payload version of a destination as lists show it; "" without versions.
func VersionOf(p convert.Pin) string { return cmp.Or(p.Name, p.Shown()) }

func (s *Destinations) versionOf(r destination.Row) string {
	return VersionOf(convert.Pin{Versions: s.o.Contract().Versions(), Name: r.PayloadVersion()})
}
