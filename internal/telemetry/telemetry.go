// Package telemetry has the metrics of the relay and the inbox, the figures for the charts of the admin page, and
// tracing. https://prometheus.io/docs/practices/naming/
package telemetry

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// NewRegistry returns a registry with the metrics of the Go process.
func NewRegistry(version string) *prometheus.Registry {
	registry := prometheus.NewRegistry()
	registry.MustRegister(
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "cdc_relay_build_info", Help: "Always 1; the version of the program is its label.",
			ConstLabels: prometheus.Labels{"version": version},
		}, func() float64 { return 1 }),
	)
	return registry
}

// factory registers metrics with labels.
type factory struct{ promauto.Factory }

func (f factory) counters(name, help string, labels ...string) *prometheus.CounterVec {
	return f.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
}

func (f factory) histograms(name, help string, buckets []float64, labels ...string) *prometheus.HistogramVec {
	return f.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}, labels)
}

// Readings connect the metrics to their relay.
type Readings struct {
	State func() State // called by each scrape
	// Label returns the label of a destination. Dynamic destinations share a label, as there can be thousands.
	Label func(destination string) string
	// IsCustomer reports whether the dead letters of a dynamic destination must raise no alert.
	IsCustomer func(id string) bool
}

// Relay has the metrics of the relay. It is safe for concurrent use.
type Relay struct {
	outcomes       *prometheus.CounterVec
	attempts       *prometheus.CounterVec
	attemptTime    *prometheus.HistogramVec
	latency        *prometheus.HistogramVec
	replayed       *prometheus.CounterVec
	outboxes       *prometheus.CounterVec
	settleTime     prometheus.Histogram
	settleSize     prometheus.Histogram
	settleFailures prometheus.Counter
	late           prometheus.Counter

	label      func(string) string
	isCustomer func(id string) bool
	sampler    sampler
}

// NewRelay registers the relay's metrics.
func NewRelay(registry prometheus.Registerer, r Readings) *Relay {
	registry.MustRegister(collector{exampleState.export, func(emit emitter) { r.State().export(emit) }})
	f := factory{promauto.With(registry)}
	return &Relay{
		label: r.Label, isCustomer: r.IsCustomer,
		outcomes: f.counters("cdc_relay_outcomes_total",
			"Recorded results of deliveries by destination and outcome. "+
				"With destinations_table.customers, a customer's dead letter counts as customer_dead.",
			"destination", "outcome"),
		attempts: f.counters("cdc_relay_attempts_total",
			"Attempts by HTTP status: 2xx, 3xx, 4xx, 5xx, or none (no response, or a queue). "+
				"A batch counts once per event. Consecutive rate-limit responses to one delivery count once.",
			"destination", "status"),
		attemptTime: f.histograms("cdc_relay_attempt_seconds",
			"Duration of a delivery attempt.", waits, "destination"),
		latency: f.histograms("cdc_relay_delivery_seconds",
			"Time from commit to acknowledgement, without replays. Backlog rows count from created_at, if set.",
			waits, "destination"),
		replayed: f.counters("cdc_relay_replayed_total",
			"Replayed deliveries by destination and outcome.", "destination", "outcome"),
		outboxes: f.counters("cdc_relay_outbox_outcomes_total",
			"Recorded results of events from named outboxes, by outbox and outcome.", "outbox", "outcome"),
		settleTime: f.NewHistogram(prometheus.HistogramOpts{
			Name: "cdc_relay_settle_seconds", Help: "Time to save a batch of results.", Buckets: waits,
		}),
		settleSize: f.NewHistogram(prometheus.HistogramOpts{
			Name: "cdc_relay_settle_outcomes", Help: "Delivery results saved per transaction.",
			Buckets: prometheus.ExponentialBuckets(1, 2, 12),
		}),
		settleFailures: f.NewCounter(prometheus.CounterOpts{
			Name: "cdc_relay_settle_failures_total", Help: "Failed attempts to save delivery results.",
		}),
		late: f.NewCounter(prometheus.CounterOpts{
			Name: "cdc_relay_late_rows_total",
			Help: "Rows that the stream missed, and that were recovered when later events may have been sent already.",
		}),
	}
}

// waits are the buckets of all durations, in seconds.
var waits = []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300, 900}

// The outcomes that are no outbox.Result.
const (
	delayed      = "delayed"
	customerDead = "customer_dead"
)

// fates are the outcomes that a delivery to any destination can have.
var fates = []string{
	outbox.Delivered.String(), outbox.Scheduled.String(), outbox.Dead.String(), outbox.Repeated.String(),
	outbox.Superseded.String(), outbox.Discarded.String(), delayed,
}

// Expect sets the counters of static destinations to zero, so that Prometheus sees their first increase.
func (m *Relay) Expect(destinations []dispatcher.Destination) {
	for _, d := range destinations {
		m.expect(d.Name, fates)
	}
}

// ExpectOthers is Expect for dynamic destinations, and for events without a destination. With dynamic destinations,
// both have RowsLabel.
func (m *Relay) ExpectOthers(hasDynamic bool) {
	others := ""
	if hasDynamic {
		others = RowsLabel
		m.expect(others, append([]string{customerDead}, fates...))
	}
	for _, fate := range []outbox.Result{outbox.Unmatched, outbox.Repeated, outbox.Superseded, outbox.Discarded} {
		m.outcomes.WithLabelValues(others, fate.String())
	}
}

func (m *Relay) expect(destination string, fates []string) {
	for _, fate := range fates {
		m.outcomes.WithLabelValues(destination, fate)
		m.replayed.WithLabelValues(destination, fate)
	}
	for _, status := range []string{"2xx", "3xx", "4xx", "5xx", "none"} {
		m.attempts.WithLabelValues(destination, status)
	}
	m.attemptTime.WithLabelValues(destination)
	m.latency.WithLabelValues(destination)
}

// Late counts missed rows that are sent out of their order.
func (m *Relay) Late(rows int64) { m.late.Add(float64(rows)) }

// Settled counts a settle batch.
func (m *Relay) Settled(batch []outbox.Outcome) {
	m.sampler.settled(batch, m.label)
	for i := range batch {
		o := &batch[i]
		fate, destination := o.Result.String(), m.label(o.Destination)
		if o.IsDelay() {
			fate = delayed
		} else if o.Result == outbox.Dead {
			fate = m.deadLabel(o.DestinationID)
		}
		m.outcomes.WithLabelValues(destination, fate).Inc()
		if o.Event.Outbox != "" {
			m.outboxes.WithLabelValues(o.Event.OutboxName(), fate).Inc()
		}
		for _, a := range o.Attempts {
			m.attempts.WithLabelValues(destination, statusClass(a.Status)).Inc()
			m.attemptTime.WithLabelValues(destination).Observe(a.Duration.Seconds())
		}
		switch {
		case o.ReplayID != "":
			m.replayed.WithLabelValues(destination, fate).Inc()
		case o.Result == outbox.Delivered:
			m.latency.WithLabelValues(destination).Observe(o.DoneAt.Sub(o.Event.DueAt()).Seconds())
		}
	}
}

// Abandoned counts parked events that became dead letters because their destination was removed or disabled.
func (m *Relay) Abandoned(destination, id string, events int) {
	m.outcomes.WithLabelValues(m.label(destination), m.deadLabel(id)).Add(float64(events))
}

// deadLabel keeps the dead letters of customers out of the series on which CdcRelayDeadLetters fires.
func (m *Relay) deadLabel(id string) string {
	if id != "" && m.isCustomer(id) {
		return customerDead
	}
	return outbox.Dead.String()
}

func statusClass(status int) string {
	if status < 100 || status > 599 {
		return "none"
	}
	return strconv.Itoa(status/100) + "xx"
}

// Wrote counts a settle transaction.
func (m *Relay) Wrote(took time.Duration, outcomes int, err error) {
	if err != nil {
		m.settleFailures.Inc()
		return
	}
	m.settleTime.Observe(took.Seconds())
	m.settleSize.Observe(float64(outcomes))
}
