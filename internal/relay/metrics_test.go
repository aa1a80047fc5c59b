package relay_test

import (
	"errors"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/lib/wakeup"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/relay"
	"github.com/cdc-relay/cdc-relay/internal/relay/job"
	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/configured"
)

func TestSlotGaugesAreAbsentWhileUnknown(t *testing.T) {
	t.Parallel()
	cfg := configured.Load(t, database.New(t), "destinations_table: { enabled: true }")
	pool, err := wiring.OpenPool(t.Context(), &cfg, postgres.PoolOptions{Size: 4})
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Close()
	db := wiring.Database{Pool: pool, Now: time.Now}
	o, err := wiring.Relay(wiring.Destinations{Config: &cfg}, db, process(&cfg, db, nil))
	if err != nil {
		t.Fatal(err)
	}
	registry := prometheus.NewRegistry()
	r, err := relay.New(t.Context(), o, process(&cfg, db, registry))
	if err != nil {
		t.Fatal(err)
	}
	const name = "cdc_relay_slot_exists"
	if got := gauge(t, registry, name); got != absent {
		t.Errorf("before the first reading, %s is %v", name, got)
	}
	// No relay streams yet. The probe can miss a short break, so the job must not wait for a change.
	if err := r.ReadSlot(t.Context()); !errors.Is(err, job.ErrUnfinished) || gauge(t, registry, name) != 1 {
		t.Errorf("after a reading, %s is %v: %v", name, gauge(t, registry, name), err)
	}
	pool.Close()
	if err := r.ReadSlot(t.Context()); err == nil || gauge(t, registry, name) != absent {
		t.Errorf("without a database, %s is %v: %v", name, gauge(t, registry, name), err)
	}
}

// process returns the surroundings of a relay that registers the metrics of all shards in shared.
func process(cfg *config.Config, db wiring.Database, shared prometheus.Registerer) relay.Process {
	return relay.Process{
		Outage:   new(slotstate.Outage),
		WALClock: &status.WALClock{},
		Operator: wiring.Operator(cfg, db, "test"), Watching: db.Pool, Topics: &wakeup.Topics{},
		Alerts: wiring.Alerts(cfg, zerolog.Nop()), Metrics: prometheus.NewRegistry(), SharedMetrics: shared,
	}
}

const absent = -1

func gauge(t *testing.T, registry *prometheus.Registry, name string) float64 {
	t.Helper()
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == name {
			return f.GetMetric()[0].GetGauge().GetValue()
		}
	}
	return absent
}
