package telemetry_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
	"github.com/cdc-relay/cdc-relay/internal/telemetry"
)

// scrape returns the metrics as Prometheus reads them.
func scrape(t *testing.T, registry *prometheus.Registry) string {
	t.Helper()
	recorder := httptest.NewRecorder()
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(
		recorder, httptest.NewRequest(http.MethodGet, "/metrics", nil),
	)
	body, err := io.ReadAll(recorder.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

func has(t *testing.T, text string, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if !strings.Contains(text, "\n"+line+"\n") {
			t.Errorf("there is no line %q", line)
		}
	}
}

func readings() telemetry.Readings {
	state := telemetry.State{
		Live: status.Live{InFlightEvents: 7}, Stream: telemetry.Stream{StuckAt: 1},
		MaxParked: 5, Stalled: map[string]float64{"settling": 31, "reading": 0},
		Rows: []dispatcher.Status{{Circuit: "open", Paused: true}, {Circuit: "half-open"}, {Circuit: "closed"}},
		Destinations: []dispatcher.Status{
			{Name: "a", Circuit: "half-open", Paused: true, Queued: 3, Busy: 2, Ceiling: 64, Limit: 8, Bound: "receiver"},
			{Name: "b", Circuit: "open", HeldUntil: time.Now()},
		},
	}
	return telemetry.Readings{
		State: func() telemetry.State { return state }, Label: func(name string) string { return name },
	}
}

// TestRelayMetricsCountOutcomes: deliveries are counted by destination and outcome, and gauges are read at each scrape.
func TestRelayMetricsCountOutcomes(t *testing.T) {
	t.Parallel()
	registry := telemetry.NewRegistry("1.2.3")
	m := telemetry.NewRelay(registry, readings())
	m.Expect([]dispatcher.Destination{{Name: "a"}})
	at := time.Unix(100, 0)
	event := &outbox.Event{CommitTime: at}
	attempt := func(status int) outbox.Attempt { return outbox.Attempt{Status: status, Duration: time.Second} }
	m.Settled([]outbox.Outcome{
		{
			Kind:  outbox.KindStream,
			Event: event, Destination: "a", Result: outbox.Delivered, DoneAt: at.Add(2 * time.Second),
			Attempts: []outbox.Attempt{attempt(503), attempt(200)},
		},
		{
			Event: event, Destination: "a", Result: outbox.Delivered, DoneAt: at.Add(2 * time.Second), ReplayID: "r",
			Kind:     outbox.KindReplay,
			Attempts: []outbox.Attempt{attempt(204)},
		},
		{
			Kind:  outbox.KindStream,
			Event: event, Destination: "a", Result: outbox.Dead,
			Attempts: []outbox.Attempt{attempt(410), attempt(301), attempt(0)},
		},
		{Kind: outbox.KindStream, Event: event, Destination: "b", Result: outbox.Scheduled},
		{Kind: outbox.KindStream, Event: event, Result: outbox.Unmatched},
	})
	m.Wrote(time.Second, 5, nil)
	m.Wrote(time.Second, 5, io.EOF)
	has(t, scrape(t, registry),
		`cdc_relay_build_info{version="1.2.3"} 1`, `cdc_relay_in_flight_events 7`, `cdc_relay_parked_limit 5`,
		`cdc_relay_outcomes_total{destination="a",outcome="delivered"} 2`,
		`cdc_relay_outcomes_total{destination="a",outcome="dead"} 1`,
		`cdc_relay_outcomes_total{destination="b",outcome="scheduled"} 1`,
		`cdc_relay_replayed_total{destination="a",outcome="delivered"} 1`,
		`cdc_relay_attempts_total{destination="a",status="2xx"} 2`,
		`cdc_relay_attempts_total{destination="a",status="none"} 1`,
		`cdc_relay_attempts_total{destination="a",status="3xx"} 1`, `cdc_relay_delivery_seconds_count{destination="a"} 1`,
		`cdc_relay_settle_failures_total 1`, `cdc_relay_settle_outcomes_count 1`,
		`cdc_relay_destination_limit{destination="a"} 8`, `cdc_relay_destination_limited{by="receiver",destination="a"} 1`,
		`cdc_relay_destination_limited{by="order",destination="a"} 0`,
		`cdc_relay_circuit_open{destination="a"} 0.5`, `cdc_relay_circuit_open{destination="b"} 1`,
		`cdc_relay_destination_paused{destination="a"} 1`, `cdc_relay_destination_held{destination="b"} 1`,
		`cdc_relay_destination_queued{destination="a"} 3`, `cdc_relay_stalled_seconds{what="settling"} 31`,
		`cdc_relay_destination_rows_blocked{reason="circuit_open"} 2`,
		`cdc_relay_destination_rows_blocked{reason="paused"} 1`,
		`cdc_relay_destination_rows_blocked{reason="held"} 0`,
		`cdc_relay_stuck_transaction{lsn="0/1"} 1`)
	if problems, err := testutil.GatherAndLint(registry); err != nil || len(problems) > 0 {
		t.Errorf("the names: %v, %v", problems, err)
	}
}

// TestSamplesDoNotOverlap: each delivery appears in only one sample.
func TestSamplesDoNotOverlap(t *testing.T) {
	t.Parallel()
	m := telemetry.NewRelay(prometheus.NewRegistry(), readings())
	at := time.Unix(100, 0)
	var batch []outbox.Outcome
	for n := range 100 {
		batch = append(
			batch,
			outbox.Outcome{
				Kind:  outbox.KindStream,
				Event: &outbox.Event{CommitTime: at}, Destination: "a", Result: outbox.Delivered,
				DoneAt: at.Add(time.Duration(n+1) * time.Millisecond), Attempts: make([]outbox.Attempt, 1),
			},
		)
	}
	batch = append(batch,
		outbox.Outcome{
			Kind: outbox.KindStream, Event: &outbox.Event{CommitTime: at}, Destination: "b", Result: outbox.Dead,
		},
		outbox.Outcome{
			Kind: outbox.KindStream, Event: &outbox.Event{CommitTime: at}, Destination: "b", Result: outbox.Scheduled,
		},
		outbox.Outcome{
			Kind:  outbox.KindStream,
			Event: &outbox.Event{CommitTime: at}, Destination: "a", Result: outbox.Delivered, DoneAt: at,
		},
		outbox.Outcome{Kind: outbox.KindStream, Event: &outbox.Event{CommitTime: at}})
	m.Settled(batch)
	var s status.Sample
	m.AddSample(&s)
	if len(s.Destinations) != 2 ||
		s.Destinations[0] != (status.SampleDestination{Name: "a", Delivered: 101, Attempts: 100}) ||
		s.Destinations[1] != (status.SampleDestination{Name: "b", Dead: 1, Parked: 1}) {
		t.Errorf("the sample is %+v", s)
	}
	near := func(got, want float64) bool { return got > want*19/20 && got < want*21/20 }
	if !near(s.P50, 50) || !near(s.P99, 99) {
		t.Errorf("the latencies are %v ms and %v ms", s.P50, s.P99)
	}
	s = status.Sample{}
	if m.AddSample(&s); len(s.Destinations) != 0 || s.P50 != 0 {
		t.Errorf("the next one is %+v", s)
	}
}

// TestDatabaseAndInbox: new counts replace the previous ones.
func TestDatabaseAndInbox(t *testing.T) {
	t.Parallel()
	registry := prometheus.NewRegistry()
	d, in := telemetry.NewDatabase(registry), telemetry.NewInbox(registry)
	d.Set(telemetry.Counts{Scheduled: map[string]int64{"gone": 1}})
	d.Set(telemetry.Counts{
		Scheduled: map[string]int64{"a": 2}, Dead: map[string]int64{"a": 3}, Replays: map[string]int64{"DONE": 1},
		Unprocessed: -1, Unmarked: 8, Rows: map[destination.State]int64{destination.Invalid: 9},
	})
	d.SetSlot(&status.Slot{Exists: true, WALStatus: "lost"})
	in.Answered("hub", 202, time.Millisecond)
	in.Attempted("hub", "APPLIED")
	in.Rows([]status.InboundCount{{Partner: "gone", Status: "PENDING", Count: 1}})
	in.Rows([]status.InboundCount{{Partner: "hub", Status: "PENDING", Count: 9}})
	text := scrape(t, registry)
	has(t, text, `cdc_relay_dead_letters{destination="a",state="DEAD"} 3`, `cdc_relay_replays{state="DONE"} 1`,
		`cdc_relay_unprocessed_events -1`, `cdc_relay_slot_exists 1`,
		`cdc_relay_slot_active 0`, `cdc_relay_slot_lost 1`,
		`cdc_relay_unmarked_rows 8`, `cdc_relay_destination_rows{state="INVALID"} 9`,
		`cdc_relay_inbox_answers_total{code="202",partner="hub"} 1`,
		`cdc_relay_inbox_attempts_total{outcome="APPLIED",partner="hub"} 1`,
		`cdc_relay_inbox_rows{partner="hub",status="PENDING"} 9`)
	if strings.Contains(text, "gone") {
		t.Error("a removed series is still exported")
	}
}

// TestSpansReachTheCollector exports spans to the collector, with its headers, at its path.
func TestSpansReachTheCollector(t *testing.T) {
	t.Parallel()
	paths := make(chan string, 10)
	collector := httptest.NewServer(
		http.HandlerFunc(
			func(_ http.ResponseWriter, r *http.Request) { paths <- r.URL.Path + " " + r.Header.Get("X-Api-Key") },
		),
	)
	defer collector.Close()
	for endpoint, want := range map[string]string{collector.URL: "/v1/traces key", collector.URL + "/mine": "/mine key"} {
		tracing, err := telemetry.NewTracing(
			t.Context(),
			telemetry.TracingOptions{
				Endpoint: endpoint, Headers: map[string]string{"X-Api-Key": "key"}, Ratio: 1, Service: "s", Version: "v",
			},
		)
		if err != nil {
			t.Fatal(err)
		}
		_, span := tracing.Tracer("test").Start(t.Context(), "span")
		span.End()
		if err := tracing.Shutdown(t.Context()); err != nil {
			t.Error(err)
		}
		if got := <-paths; got != want {
			t.Errorf("exported to %s, want %s", got, want)
		}
	}
	if _, err := telemetry.NewTracing(t.Context(), telemetry.TracingOptions{Endpoint: "http://a b"}); err == nil {
		t.Error("an invalid endpoint is accepted")
	}
}
