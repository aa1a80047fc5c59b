package wiring

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/waits"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
)

// Provision returns the description of one shard's objects in Postgres.
func Provision(cfg *config.Config, shard sharding.Shard) provision.Options {
	outboxes := Outboxes(cfg)
	use := provision.Use{Relay: !cfg.IsInboxOnly()}
	if cfg.Inbox.Listen != "" {
		tables := cfg.InboxTables()
		use.Inbox, use.EntityStates, use.Tenants = tables.Inbox, tables.States(), cfg.HasTenantSecrets()
	}
	return provision.Options{
		Schema: cfg.Database.Schema, Table: outboxes[0], OtherOutboxes: outboxes[1:], Settings: outboxSettings(cfg),
		BaseSlot: cfg.Slot.Name, BasePublication: cfg.Slot.Publication, Shard: shard,
		Use: use, Failover: cfg.Slot.Failover, DynamicDestinations: cfg.DestinationsTable.Enabled,
		Installation: cfg.Installation, IDPrefixes: idPrefixes(cfg), PayloadVersions: payloadVersions(cfg),
	}
}

func payloadVersions(cfg *config.Config) provision.PayloadVersions {
	all := provision.PayloadVersions{Names: cfg.Versions().Names(), Static: make(map[string]string)}
	for _, d := range cfg.Destinations {
		all.Static[d.Name] = d.PayloadVersion
	}
	return all
}

func outboxSettings(cfg *config.Config) map[string]provision.OutboxSettings {
	all := make(map[string]provision.OutboxSettings)
	unnamed := config.NamedOutbox{TrustLogins: cfg.Outbox.TrustLogins, Columns: cfg.Outbox.Columns}
	for i, o := range append([]config.NamedOutbox{unnamed}, cfg.Outboxes...) {
		key, variable := config.OutboxKey(i - 1)
		all[o.Name] = provision.OutboxSettings{
			Key: key, Variable: variable, MessagePrefix: o.MessagePrefix, TrustsLogins: o.TrustLogins,
			DeclinesDelays: o.Columns.DeliverAt == "" && cfg.StatesColumn(key, "deliver_at"),
			StatesVersions: o.Columns.PayloadVersion != "" || cfg.StatesColumn(key, "payload_version"),
		}
	}
	return all
}

// ProvisionAll is Provision for all shards of a layout of the given size.
func ProvisionAll(cfg *config.Config, shards int) provision.Options {
	return Provision(cfg, sharding.Shard{}).ForLayout(shards)
}

// SlotOption sets options of a slot that don't come from the configuration.
type SlotOption func(*provision.SlotOptions)

// OnSkipped makes a slot report the WAL that it skips when it is recreated.
func OnSkipped(report func(provision.Skipped)) SlotOption {
	return func(o *provision.SlotOptions) { o.OnSkipped = report }
}

// Slot returns the slot of a shard.
func Slot(cfg *config.Config, pool *postgres.Pool, shard sharding.Shard, more ...SlotOption) *provision.Slot {
	names := Provision(cfg, shard)
	o := provision.SlotOptions{
		Pool: pool, Provision: names, Shards: Shards(cfg, pool), Messages: Sources(cfg, nil).Messages,
		ExistingRows: provision.ExistingRows{
			Choice: cfg.Slot.Backlog, ForgottenAge: names.ForgottenAge(), Destinations: cfg.DestinationNames(),
		},
		DeliveryLog: cfg.DeliveryLog.Enabled, FailIfLost: cfg.Slot.OnLost == "fail",
	}
	for _, set := range more {
		set(&o)
	}
	return provision.NewSlot(o)
}

// SelectedSlots returns the slots of the shards with the given numbers, or all slots if there are no numbers.
func SelectedSlots(cfg *config.Config, db Database, numbers []int, more ...SlotOption) ([]*provision.Slot, error) {
	if cfg.IsInboxOnly() {
		return nil, hint.Wrap(errors.New("an inbox without a queue has no slot"), "pass the relay's config with --config")
	}
	all := Slots(cfg, db.Pool, db.Shard.Of, more...)
	for _, number := range numbers {
		if number < 0 || number >= len(all) {
			return nil, hint.Wrap(fmt.Errorf("there is no shard %d", number), fmt.Sprintf("pass 0 to %d", len(all)-1))
		}
	}
	return slices.DeleteFunc(all, func(s *provision.Slot) bool {
		return len(numbers) > 0 && !slices.Contains(numbers, s.Provision.Shard.Number)
	}), nil
}

// Slots returns the slots of all shards of a layout of the given size.
func Slots(cfg *config.Config, pool *postgres.Pool, shards int, more ...SlotOption) (slots []*provision.Slot) {
	for _, shard := range sharding.All(shards) {
		slots = append(slots, Slot(cfg, pool, shard, more...))
	}
	return slots
}

// Reshard returns the operation that changes the number of shards.
func Reshard(
	cfg *config.Config, pool *postgres.Pool, report func(provision.Step), more ...SlotOption,
) *provision.Reshard {
	return &provision.Reshard{
		Pool: pool, Shards: Shards(cfg, pool), SlotName: cfg.Slot.Name, ShutdownTimeout: cfg.ShutdownTimeout, Report: report,
		Slot: func(shard sharding.Shard) *provision.Slot { return Slot(cfg, pool, shard, more...) },
	}
}

// WatchWaits reports which transactions and locks the relay's sessions wait for, until stop is called.
func WatchWaits(ctx context.Context, cfg *config.Config, report func(waits.Wait)) (stop func()) {
	server, err := Replication(cfg)
	if err != nil {
		return func() {} // The watched work fails with the same error.
	}
	return waits.Watch(ctx, server, waits.Patience, report)
}
