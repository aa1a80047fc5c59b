package telemetry

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/internal/flow"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

// State is a relay at the time of a scrape.
type State struct {
	Live              status.Live
	Stream            Stream
	Parked, MaxParked int
	Stalled           map[string]float64 // for how many seconds each stage has made no progress
	Jobs              []Job
	Destinations      []dispatcher.Status
	Rows              []dispatcher.Status // dynamic destinations, of which Destinations has only the sum
}

// Job is a periodic job of a relay.
type Job struct {
	Name        string
	SucceededAt time.Time // zero before the first success
	IsOverdue   bool
}

// Stream has the figures of a relay's replication connection.
type Stream struct {
	Streaming bool
	Sessions  int        // how often the relay began to stream
	Strays    int        // messages that were not part of a transaction
	StuckAt   outbox.LSN // the position at which connections keep ending; 0 for none
}

// exampleState has a series of each metric.
var exampleState = State{Stalled: map[string]float64{"": 0}, Jobs: []Job{{}}, Destinations: []dispatcher.Status{{}}}

func (s State) export(emit emitter) {
	live, stream := s.Live, s.Stream
	emit("cdc_relay_in_flight_events", "Events in the window: read, not yet settled.", float64(live.InFlightEvents))
	emit("cdc_relay_in_flight_bytes", "Bytes of the events in flight.", float64(live.InFlightBytes))
	emit("cdc_relay_window_events", "Events in flight at which reading stops.", float64(live.WindowEvents))
	emit("cdc_relay_window_bytes", "Bytes in flight at which reading stops; the last event can exceed it.",
		float64(live.WindowBytes))
	emit("cdc_relay_window_full", "1 while reading stops because the window is full.", oneIf(live.WindowFull))
	emit("cdc_relay_lag_bytes", "WAL from the confirmed LSN to the stream's last LSN.", float64(live.LagBytes))
	emit("cdc_relay_lag_seconds",
		"Age of the oldest transaction read but not confirmed, or 0. It counts from the commit, "+
			"or from the start of sending a backlog.",
		live.LagSeconds)
	emit("cdc_relay_streaming", "1 while this relay streams the slot, otherwise 0.",
		oneIf(stream.Streaming))
	emit("cdc_relay_sessions_total", "How often this relay began to stream, without changes of protocol.",
		float64(stream.Sessions))
	emit("cdc_relay_stray_messages_total",
		"Messages of an outbox without a table that were written with transactional = false, and ignored.",
		float64(stream.Strays))
	emit("cdc_relay_parked_events", "Parked deliveries, one per event and destination.", float64(s.Parked))
	emit("cdc_relay_parked_limit", "Parked deliveries at which parking is full: parking.max_rows divided by the shards.",
		float64(s.MaxParked))
	emit("cdc_relay_forgotten_rows",
		"Reported rows, which the relay doesn't send by itself. "+
			"cdc-relay reported lists them. Needs a forgotten_age above 0.",
		float64(live.Forgotten))
	for stage, seconds := range s.Stalled {
		emit("cdc_relay_stalled_seconds",
			"How long a stage (settling, reading, confirming) has been stalled; 0 if it isn't.",
			seconds, label{"what", stage})
	}
	for _, j := range s.Jobs {
		name := label{"task", j.Name} // Prometheus has its own label "job".
		emit("cdc_relay_job_last_success_timestamp_seconds",
			"When a periodic job last succeeded in this process; 0 for never. Most jobs run only after a change.",
			float64(max(0, j.SucceededAt.Unix())), name)
		emit("cdc_relay_job_overdue", "1 while a periodic job has failed or hung for five minutes.", oneIf(j.IsOverdue), name)
	}
	stuck := ""
	if stream.StuckAt != 0 {
		stuck = stream.StuckAt.String()
	}
	emit("cdc_relay_stuck_transaction",
		"1 while connections keep ending at one position, whose LSN is the label; otherwise 0.",
		oneIf(stuck != ""), label{"lsn", stuck})
	for _, d := range s.Destinations {
		exportDestination(emit, d)
	}
	exportBlocked(emit, s.Rows)
}

// exportBlocked counts dynamic destinations in a metric of their own. In the gauges by destination, a single customer's
// endpoint would fire the alerts that are meant for static destinations.
func exportBlocked(emit emitter, rows []dispatcher.Status) {
	var open, paused, held float64
	for _, d := range rows {
		open += oneIf(d.Circuit.HasTripped())
		paused += oneIf(d.Paused)
		held += oneIf(!d.HeldUntil.IsZero())
	}
	for reason, n := range map[string]float64{"circuit_open": open, "paused": paused, "held": held} {
		emit("cdc_relay_destination_rows_blocked",
			"Blocked dynamic destinations, by reason: circuit_open, paused or held.", n, label{"reason", reason})
	}
}

func exportDestination(emit emitter, d dispatcher.Status) {
	name := label{"destination", d.Name}
	emit("cdc_relay_circuit_open", "1 while a static destination's circuit breaker is open, 0.5 while it probes, else 0.",
		map[flow.Circuit]float64{flow.CircuitOpen: 1, flow.CircuitHalfOpen: 0.5}[d.Circuit], name)
	emit("cdc_relay_destination_down", "1 while a static destination is down.", oneIf(d.Health.IsDown()), name)
	emit("cdc_relay_destination_paused", "1 while an operator has paused a static destination.", oneIf(d.Paused), name)
	emit("cdc_relay_destination_held", "1 during the wait after a static destination's rate-limit response.",
		oneIf(!d.HeldUntil.IsZero()), name)
	emit("cdc_relay_destination_queued",
		"Queued and active deliveries in memory. Those of a replay job count only after they were parked or dead.",
		float64(d.Queued), name)
	emit("cdc_relay_destination_busy", "Active deliveries to the destination.", float64(d.Busy), name)
	emit("cdc_relay_destination_concurrency", "Limit on concurrent deliveries to the destination.",
		float64(d.Ceiling), name)
	emit("cdc_relay_destination_limit", "Concurrent deliveries that the relay currently allows, up to the concurrency.",
		float64(d.Limit), name)
	for _, bound := range flow.Bounds() {
		emit("cdc_relay_destination_limited",
			"1 while deliveries to a static destination wait, by what limits them: "+
				"receiver, concurrency, rate_limit, order or dispatcher.concurrency.",
			oneIf(d.Bound == bound), name, label{"by", string(bound)})
	}
}

// Database has the gauges of the relay's tables and slots, as last set. It is safe for concurrent use.
type Database struct {
	last atomic.Pointer[Counts]
	slot atomic.Pointer[status.Slot]
}

// NewDatabase registers the gauges.
func NewDatabase(registry prometheus.Registerer) *Database {
	d := &Database{}
	d.Set(Counts{})
	one := map[string]int64{"": 0}
	example := Counts{Scheduled: one, Replays: one, Rows: map[destination.State]int64{"": 0}}
	registry.MustRegister(collector{example.export, func(emit emitter) { d.last.Load().export(emit) }})
	registry.MustRegister(collector{
		example: func(emit emitter) { exportSlot(emit, &status.Slot{}) },
		current: func(emit emitter) {
			if slot := d.slot.Load(); slot != nil {
				exportSlot(emit, slot)
			}
		},
	})
	return d
}

// SetSlot updates the slot's gauges. nil removes them: old values would hide an outage, and zeros mean a lost slot.
func (d *Database) SetSlot(slot *status.Slot) { d.slot.Store(slot) }

// Set updates the other gauges.
func (d *Database) Set(c Counts) { d.last.Store(&c) }

// Counts are the values of Database.
type Counts struct {
	Delayed         map[string]int64            // by destination, with the keys of Scheduled
	Scheduled, Dead map[string]int64            // by destination, with the same keys
	Replays         map[string]int64            // by state
	Rows            map[destination.State]int64 // dynamic destinations

	Remaining, Unprocessed, Unmarked, CheckpointMax int64
}

func (c Counts) export(emit emitter) {
	for to, scheduled := range c.Scheduled {
		const name, help = "cdc_relay_dead_letters", "Parked deliveries (state SCHEDULED) and dead letters (DEAD)."
		emit(name, help, float64(scheduled), label{"destination", to}, label{"state", "SCHEDULED"})
		emit(name, help, float64(c.Dead[to]), label{"destination", to}, label{"state", "DEAD"})
		emit("cdc_relay_delayed_events", "Deliveries whose deliver_at has not come.", float64(c.Delayed[to]),
			label{"destination", to})
	}
	for state, n := range c.Replays {
		emit("cdc_relay_replays", "Replay jobs that are unfinished or less than a day old, among the latest 100.",
			float64(n), label{"state", state})
	}
	for state, n := range c.Rows {
		emit("cdc_relay_destination_rows", "Dynamic destinations by state: ACTIVE, DISABLED or INVALID.",
			float64(n), label{"state", string(state)})
	}
	emit("cdc_relay_replay_remaining_events",
		"Deliveries that the queued and running jobs in cdc_relay_replays still have to send, if known.",
		float64(c.Remaining))
	emit("cdc_relay_unprocessed_events",
		"Rows that are neither marked nor skipped, in tables with mark_processed; -1 if there is no count.",
		float64(c.Unprocessed))
	emit("cdc_relay_unmarked_rows", "Settled outbox rows that could not be marked as processed yet.",
		float64(c.Unmarked))
	emit("cdc_relay_checkpoints_wal_held_bytes", "The most WAL that a held checkpoint keeps.", float64(c.CheckpointMax))
}

func exportSlot(emit emitter, slot *status.Slot) {
	emit("cdc_relay_slot_exists", "1 when the slot exists; with shards, all of them.", oneIf(slot.Exists))
	emit("cdc_relay_slot_active", "1 when the slot is being streamed; with shards, all of them.", oneIf(slot.Active))
	emit("cdc_relay_slot_lost", "1 when Postgres has invalidated the slot; with shards, any of them.",
		oneIf(slot.WALStatus == "lost"))
	emit("cdc_relay_slot_lag_bytes", "WAL that the slot has not confirmed, according to Postgres; with shards, the most.",
		float64(slot.LagBytes))
	emit("cdc_relay_slot_wal_held_bytes", "WAL that the server keeps for the slot; with shards, the most.",
		float64(slot.HeldBytes))
	emit("cdc_relay_slot_wal_limit_ratio",
		"Share of max_slot_wal_keep_size that the slot uses, 0 without a limit; with shards, the most.", slot.LimitRatio)
}

func oneIf(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}

// emitter exports one series: a counter if the name ends with _total, otherwise a gauge.
type emitter func(name, help string, value float64, labels ...label)

type label struct{ name, value string }

// collector exports values that are read at each scrape, so that series come and go with their subjects.
type collector struct {
	example func(emitter) // emits each metric at least once
	current func(emitter)
}

// Describe implements prometheus.Collector.
func (c collector) Describe(descs chan<- *prometheus.Desc) {
	seen := make(map[string]bool)
	c.example(func(name, help string, value float64, labels ...label) {
		if !seen[name] {
			seen[name] = true
			descs <- series(name, help, value, labels).Desc()
		}
	})
}

// Collect implements prometheus.Collector.
func (c collector) Collect(metrics chan<- prometheus.Metric) {
	c.current(func(name, help string, value float64, labels ...label) { metrics <- series(name, help, value, labels) })
}

func series(name, help string, value float64, labels []label) prometheus.Metric {
	var names, values []string
	for _, l := range labels {
		names, values = append(names, l.name), append(values, l.value)
	}
	kind := prometheus.GaugeValue
	if strings.HasSuffix(name, "_total") {
		kind = prometheus.CounterValue
	}
	return prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, names, nil), kind, value, values...)
}
