package demo

import "github.com/cdc-relay/cdc-relay/internal/config"

// The application writes the current version. A second receiver was written for the older one.
const olderVersion, currentVersion = "2026-06", "2027-01"

// addVersions gives the config both versions, and the second receiver if it is an HTTP endpoint.
func addVersions(cfg *config.Config) error {
	cfg.Outbox.Columns.PayloadVersion, cfg.CurrentPayloadVersion = "payload_version", currentVersion
	cfg.PayloadVersions = []config.PayloadVersion{
		{Name: olderVersion},
		{Name: currentVersion, Changes: []config.PayloadChange{{
			EventTypes: []string{"order.*"}, Description: "total is an object with cents and currency.",
			Down: ".total = .total.cents",
		}}},
	}
	cfg.Destinations[0].PayloadVersion = currentVersion
	if older := cfg.Destinations[0]; older.Kind == "http" {
		older.Name, older.PayloadVersion = "older-receiver", olderVersion
		cfg.Destinations = append(cfg.Destinations, older)
	}
	return cfg.CompileVersions()
}
