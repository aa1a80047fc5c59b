package telemetry

import (
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
)

// Inbox has the metrics of the inbox. It is safe for concurrent use.
type Inbox struct {
	answers    *prometheus.CounterVec
	answerTime *prometheus.HistogramVec
	attempts   *prometheus.CounterVec
	tenants    *prometheus.GaugeVec

	partners atomic.Pointer[[]string]
	rows     atomic.Pointer[[]status.InboundCount] // nil before the first count
}

// NewInbox registers the inbox's metrics.
func NewInbox(registry prometheus.Registerer) *Inbox {
	f := factory{promauto.With(registry)}
	m := &Inbox{
		answers: f.counters("cdc_relay_inbox_answers_total",
			"Responses to inbound webhooks by partner and HTTP status.", "partner", "code"),
		answerTime: f.histograms("cdc_relay_inbox_answer_seconds", "Time to respond to an inbound webhook.",
			[]float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5}, "partner"),
		attempts: f.counters("cdc_relay_inbox_attempts_total",
			"Attempts of this process to handle inbound events.", "partner", "outcome"),
		tenants: f.NewGaugeVec(prometheus.GaugeOpts{
			Name: "cdc_relay_inbox_tenant_secrets",
			Help: "1 for a partner with tenant_secrets, whose 401s concern single tenants; absent for others.",
		}, []string{"partner"}),
	}
	m.Expect(nil)
	registry.MustRegister(collector{
		example: func(emit emitter) { exportRows(emit, []string{""}, nil) },
		current: func(emit emitter) {
			if rows := m.rows.Load(); rows != nil {
				exportRows(emit, *m.partners.Load(), *rows)
			}
		},
	})
	return m
}

var (
	// answerCodes are the statuses with which the inbox answers a known partner.
	answerCodes = []int{
		http.StatusOK, http.StatusAccepted, http.StatusNoContent, http.StatusBadRequest, http.StatusUnauthorized,
		http.StatusForbidden, http.StatusMethodNotAllowed, http.StatusRequestTimeout, http.StatusRequestEntityTooLarge,
		http.StatusTooManyRequests, http.StatusServiceUnavailable,
	}
	// attemptOutcomes are those of inbox.ProcessorOptions.Attempted.
	attemptOutcomes = []string{"APPLIED", "DEFERRED", "REJECTED", "STALE", "THROTTLED", "FAILED", "QUARANTINED"}
)

// Expect sets the series of the configured partners to zero, so that Prometheus sees their first increase.
func (m *Inbox) Expect(partners []string) {
	m.partners.Store(&partners)
	m.answers.WithLabelValues("", strconv.Itoa(http.StatusNotFound)) // for unknown partners
	m.answerTime.WithLabelValues("")
	for _, partner := range partners {
		m.answerTime.WithLabelValues(partner)
		for _, code := range answerCodes {
			m.answers.WithLabelValues(partner, strconv.Itoa(code))
		}
		for _, outcome := range attemptOutcomes {
			m.attempts.WithLabelValues(partner, outcome)
		}
	}
}

// Answered counts a response to a webhook.
func (m *Inbox) Answered(partner string, code int, took time.Duration) {
	m.answers.WithLabelValues(partner, strconv.Itoa(code)).Inc()
	m.answerTime.WithLabelValues(partner).Observe(took.Seconds())
}

// Attempted counts an attempt to process a stored event.
func (m *Inbox) Attempted(partner, outcome string) {
	m.attempts.WithLabelValues(partner, outcome).Inc()
}

// HaveTenantSecrets names the partners whose tenants have their own secrets.
func (m *Inbox) HaveTenantSecrets(partners []string) {
	m.tenants.Reset()
	for _, partner := range partners {
		m.tenants.WithLabelValues(partner).Set(1)
	}
}

// Rows updates the numbers of unprocessed events.
func (m *Inbox) Rows(counts []status.InboundCount) { m.rows.Store(&counts) }

func exportRows(emit emitter, partners []string, counts []status.InboundCount) {
	type group struct {
		partner string
		status  inbox.Status
	}
	rows := make(map[group]int)
	for _, partner := range partners {
		for _, s := range []inbox.Status{inbox.Pending, inbox.Deferred, inbox.Quarantined} {
			rows[group{partner, s}] = 0
		}
	}
	for _, c := range counts {
		rows[group{c.Partner, c.Status}] = c.Count
	}
	for g, n := range rows {
		emit("cdc_relay_inbox_rows", "PENDING, DEFERRED and QUARANTINED inbox events, as last counted.", float64(n),
			label{"partner", g.partner}, label{"status", string(g.status)})
	}
}
