package statistics_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/flow"
	"github.com/cdc-relay/cdc-relay/internal/outbox/health"
	"github.com/cdc-relay/cdc-relay/internal/store/statistics"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// endpoints are a thousand healthy endpoints, which get 50 events a second in all.
type endpoints struct {
	*fixture
	recorder *statistics.Recorder
	health   [1000]health.Health
	events   int
}

func newEndpoints(t *testing.T) *endpoints {
	f := setup(t)
	return &endpoints{fixture: f, recorder: f.store.NewRecorder(func() {})}
}

func endpointID(n int) string { return fmt.Sprintf("%032d", n) }

func (e *endpoints) attempt(n int, result flow.Result) {
	e.health[n].Note(e.now, health.Attempt{Result: result})
	e.recorder.Record(round(endpointID(n), result, 2))
	e.recorder.SetHealth(endpointID(n), &e.health[n])
}

func (e *endpoints) pass(t *testing.T, period time.Duration, perSecond int) {
	for range period / (5 * time.Second) {
		for range 5 * perSecond {
			e.attempt(e.events%len(e.health), flow.Accepted)
			e.events++
		}
		e.now = e.now.Add(5 * time.Second)
		if err := e.recorder.FlushIfDue(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

func TestG13ChartsOfManyEndpointsCostLittleWAL(t *testing.T) {
	t.Parallel()
	e := newEndpoints(t)
	position := func() int {
		return database.One[int](t, e.Database, `SELECT (pg_current_wal_insert_lsn() - '0/0')::int8`)
	}
	e.pass(t, 4*time.Minute, 50)
	before, events := position(), e.events
	e.pass(t, 4*time.Minute, 50)
	each := (position() - before) / (e.events - events)
	t.Logf("charts and health cost %d bytes of WAL an event", each)
	if each > 280 {
		t.Error("want at most 280")
	}
	if all := e.series(t, statistics.All, statistics.Hour).Total.Succeeded; all != int64(e.events) {
		t.Errorf("the chart of all destinations has %d of %d events", all, e.events)
	}
	e.pass(t, 5*time.Minute, 0)
	saved := database.One[int](t, e.Database,
		`SELECT sum(succeeded)::int8 FROM cdc_relay.destination_statistics WHERE recipient <> '' AND seconds = 60`)
	if saved != e.events {
		t.Errorf("after five minutes, the endpoints' charts have %d of %d events", saved, e.events)
	}
}

func TestFailureAndItsEndWaitForNoTurn(t *testing.T) {
	t.Parallel()
	e := newEndpoints(t)
	e.pass(t, 40*time.Second, 50)
	for _, result := range []flow.Result{flow.Refused, flow.Accepted} {
		e.attempt(999, result)
		e.pass(t, 5*time.Second, 0)
		fails := database.One[bool](t, e.Database,
			`SELECT failing_since IS NOT NULL FROM cdc_relay.destination_health WHERE recipient = $1`, endpointID(999))
		failed := e.series(t, endpointID(999), statistics.Hour).Total.Failed
		if fails != (result == flow.Refused) || failed != 1 {
			t.Errorf("after the result %d: failing is %t, and the chart has %d failures", result, fails, failed)
		}
	}
}
