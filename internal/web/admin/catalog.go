package admin

import (
	"github.com/cdc-relay/cdc-relay/internal/outbox/eventtypes"
)

func (a *api) eventTypes(r *request) (any, error) {
	catalog, err := a.Ops.Contract().CatalogIn(r.text("payload_version"))
	r.check("payload_version", err)
	return wholeList(catalog), r.err
}

func (a *api) exportEventTypes(r *request) (any, error) {
	document, _, err := a.Ops.Contract().ExportCatalog(eventtypes.Export{
		Title: r.text("title"), Version: r.text("api_version"), PayloadVersion: r.text("payload_version"),
		WithInternal: r.isTrue("internal"),
	})
	r.check("payload_version", err)
	return document, r.err
}

func (a *api) payloadVersions(r *request) (any, error) {
	uses, err := a.Ops.Destinations.VersionUses(r.Context())
	return wholeList(uses), err
}
