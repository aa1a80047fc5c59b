package wiring

import (
	"time"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/operator/portallink"
	"github.com/cdc-relay/cdc-relay/internal/web/portal"
	"github.com/cdc-relay/cdc-relay/internal/web/portal/account"
)

// PortalLinks returns the signer of portal links, or nil if the portal is disabled.
func PortalLinks(p config.Portal) *portallink.Signer {
	if !p.Enabled() {
		return nil
	}
	return &portallink.Signer{URL: p.BaseURL(), Secret: p.Secret, Now: time.Now}
}

// Portal returns the options of the portal, which must be enabled.
func Portal(cfg *config.Config, db Database, version string, log zerolog.Logger) portal.Options {
	p, find := cfg.Portal, newFinder(cfg, db)
	return portal.Options{
		Links: PortalLinks(p), AllowedOrigins: p.AllowedOrigins, Log: log,
		Brand: portal.Brand{Name: p.Name, LogoURL: p.LogoURL, Color: p.Color},
		Accounts: account.Options{
			Policy:   find.portalPolicy,
			Database: db.Pool, Schema: cfg.Database.Schema, Rows: find.rows, Letters: DeadLetters(cfg, db),
			Replays: Replays(cfg, db), Statistics: Statistics(cfg, db), Operator: Operator(cfg, db, version), Now: db.Now,
			Tester: testSender{find, Destinations{Version: version}, db.Pool},
		},
	}
}

func (f finder) portalPolicy() account.Policy {
	cfg := f.current()
	p := account.Policy{
		Catalog: cfg.PortalCatalog(""), MaxEndpoints: cfg.Portal.MaxEndpoints, Filters: cfg.Portal.Filters,
		AllowPrivateNetworks: cfg.Portal.AllowPrivateNetworks, DisableAfter: cfg.DestinationsTable.DisableAfter,
		Versions: cfg.Versions(), CatalogIn: cfg.PortalCatalog, SourceAddresses: cfg.Portal.SourceAddresses,
	}
	for _, t := range cfg.EventTypes {
		if t.Internal {
			p.InternalTypes = append(p.InternalTypes, t.Name)
		}
	}
	if certificate := cfg.RowCertificate(); certificate != nil {
		p.ClientCertificate = certificate.PEM
	}
	return p
}
