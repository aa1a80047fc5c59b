package config

import (
	"cmp"

	"github.com/cdc-relay/cdc-relay/dispatcher/convert"
	"github.com/cdc-relay/cdc-relay/internal/outbox/eventtypes"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

// ExportCatalog returns the OpenAPI document of the requests that a dynamic destination without settings gets, in the
// payload version of the export. isEmpty means that the document has no webhook.
func (c *Config) ExportCatalog(x eventtypes.Export) (document map[string]any, isEmpty bool, _ error) {
	catalog, err := c.CatalogIn(x.PayloadVersion)
	if err != nil {
		return nil, false, err
	}
	if !x.WithInternal {
		catalog = catalog.Public()
	}
	x.PayloadVersion = convert.Pin{Versions: c.versions, Name: cmp.Or(x.PayloadVersion, convert.Latest)}.Shown()
	defaults := c.DestinationsTable.Defaults
	requests := eventtypes.Requests{
		Formats: c.RowFormats(destination.Row{}), Body: defaults.Body, ContentType: defaults.ContentType,
	}
	return catalog.OpenAPI(x, requests), len(catalog) == 0, nil
}
