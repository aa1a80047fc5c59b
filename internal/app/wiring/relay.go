package wiring

import (
	"slices"
	"sync/atomic"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/checkpoint"
	"github.com/cdc-relay/cdc-relay/decoder"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/relay"
	"github.com/cdc-relay/cdc-relay/internal/relay/continuity"
	"github.com/cdc-relay/cdc-relay/internal/relay/dynamic"
	"github.com/cdc-relay/cdc-relay/internal/relay/replication"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/store/records"
	"github.com/cdc-relay/cdc-relay/internal/store/replay/saved"
)

// Relay returns the options of one shard's relay.
func Relay(destinations Destinations, db Database, p relay.Process) (relay.Options, error) {
	cfg, log, messages := destinations.Config, p.Log, destinations.Config.MessageOutboxes()
	slot := Slot(cfg, db.Pool, db.Shard, OnSkipped(continuity.AlertSkipped(log, p.Alerts)))
	settings, err := RelaySettings(destinations)
	if err != nil {
		return relay.Options{}, err
	}
	serverID := &atomic.Int32{}
	serverID.Store(identity.First)
	letters := letterOptions(cfg, db, serverID.Load)
	letters.Blocking = finder{cfg: cfg}.blockingNames // as in the settings; a reload changes both together
	o := relay.Options{
		Slot: slot, Settings: settings, ServerID: serverID, Now: db.Now, LateAfter: cfg.Alerts.LateAfter,
		Sources:    func(oids map[catalog.Name]uint32) decoder.Sources { return Sources(cfg, oids) },
		IDPrefixes: cfg.IDPrefixes(),

		MayDelete: func(outbox string) bool { // A logical message is kept for replays as long as its letter.
			return !cfg.Parking.KeepDelivered && cfg.DeliveryLog.Enabled && !slices.Contains(messages, outbox)
		},
		Letters: letters, Replays: Replays(cfg, db), Statistics: Statistics(cfg, db),
		Retention: Retention(cfg, db, log),
		Checkpoints: saved.Policy{
			Store: Checkpoints(cfg, db), Every: cfg.Checkpoints.Every, Retention: cfg.Checkpoints.Retention,
			MaxBytes: int64(cfg.Checkpoints.Hold.MaxBytes), MaxAge: cfg.Checkpoints.Hold.MaxAge,
		},

		Window:  replication.Window{Events: cfg.Window.Events, Bytes: int(cfg.Window.Bytes)},
		Workers: cfg.Dispatcher.Concurrency, BatchSize: cfg.Settle.BatchSize, MaxDelay: cfg.Settle.MaxDelay,
		Linger:        tempo.Scale(cfg.SettleLinger()),
		Marks:         slices.ContainsFunc(slot.Outboxes, func(t outboxtable.Table) bool { return t.Marked }),
		NamedOutboxes: HasNamedOutboxes(cfg), WaitInPlace: !cfg.Parking.Enabled, Protocol2: cfg.Slot.Streaming,
		KeepsEvents:     cfg.DeliveryLog.Enabled && len(messages) == 0,
		WithoutLog:      !cfg.DeliveryLog.Enabled,
		ShutdownTimeout: cfg.ShutdownTimeout,
	}
	o.Recorders = recorders(cfg, o, log)
	if cfg.DestinationsTable.Enabled {
		o.Destinations = DynamicDestinations(cfg, db)
	}
	return o, nil
}

// recorders returns the writers of a settle transaction.
func recorders(cfg *config.Config, o relay.Options, log zerolog.Logger) []checkpoint.Recorder {
	recorders := []checkpoint.Recorder{o.Replays}
	if cfg.DeliveryLog.Enabled {
		ring := records.Ring{Schema: cfg.Database.Schema, Retention: cfg.DeliveryLog.Retention, Off: !cfg.DeliveryLog.Rotate}
		deliveries := records.NewDeliveryLog(ring, o.ServerID.Load)
		deliveries.KeepsResponses = cfg.DeliveryLog.Responses
		recorders = append(recorders, deliveries, o.Slot.Registry)
	}
	if messages := cfg.MessageOutboxes(); len(messages) > 0 && cfg.DeliveryLog.Payloads {
		recorders = append(recorders, records.NewMessages(cfg.Database.Schema, messages))
	}
	if o.Marks {
		marker := checkpoint.NewMarker(o.Slot.Outboxes, cfg.Database.Schema, reconcile.NoteRecorded, log)
		recorders = append(recorders, marker)
	}
	return recorders
}

// RelaySettings returns the options of a relay that a reload can change.
func RelaySettings(destinations Destinations) (s relay.Settings, err error) {
	cfg := destinations.Config
	s.Static, err = destinations.All()
	if err != nil {
		return s, err
	}
	s.Parking = relay.Parking{
		MaxRows: max(1, cfg.Parking.MaxRows/max(1, destinations.Shard.Of)), Continues: cfg.Parking.WhenFull == "continue",
	}
	destinations.hosts = newHostTransports()
	s.Keys, s.Failures, s.Customers = encryptionKeys(cfg), failureLimits(cfg), cfg.DestinationsTable.Customers
	s.Factory = &rowDestinations{Destinations: destinations, keys: s.Keys, schedule: cfg.RowSchedule()}
	return s, nil
}

func failureLimits(cfg *config.Config) dynamic.Limits {
	table := cfg.DestinationsTable
	s := dynamic.Limits{WarnAfter: table.WarnAfter, DisableAfter: table.DisableAfter}
	if s.DisableAfter > 0 {
		// This leaves time to act on the warning.
		s.WarnAfter = min(s.WarnAfter, s.DisableAfter/2)
	}
	if cfg.Portal.Enabled() {
		s.MaxParked = cfg.Portal.MaxParked
	}
	return s
}
