package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// takeover is a way in which the name of one tenant's destination becomes another's. In each statement # stands
// for its number: tenant a# has the destination hooks#, and b# comes after it.
type takeover struct {
	name, sql string
	stays     bool // the destination of a# goes on, under another name or URL
}

var takeovers = []takeover{
	{name: "removed, and added later", sql: `DELETE FROM cdc_relay.destinations
		WHERE name = 'hooks#'; COMMIT; BEGIN; INSERT#b`},
	{name: "removed and added in one transaction", sql: `DELETE FROM cdc_relay.destinations
		WHERE name = 'hooks#'; INSERT#b`},
	{name: "new tenant and URL", sql: `UPDATE cdc_relay.destinations SET tenant = 'b#', url = replace(url, '/a#', '/b#')
		WHERE name = 'hooks#'`},
	{name: "upsert", sql: `INSERT#b ON CONFLICT (name) DO UPDATE SET tenant = excluded.tenant, url = excluded.url`},
	{name: "tenant and back", sql: `UPDATE cdc_relay.destinations SET tenant = 'b#'
		WHERE name = 'hooks#'; COMMIT; BEGIN; UPDATE cdc_relay.destinations
		SET tenant = 'a#', url = replace(url, '/a#', '/b#') WHERE name = 'hooks#'`},
	{name: "given away", sql: `UPDATE cdc_relay.destinations SET name = 'other#'
		WHERE name = 'hooks#'; INSERT#b`, stays: true},
	{name: "swapped", sql: `INSERT#b; UPDATE cdc_relay.destinations SET name = 'x#'
		WHERE name = 'hooks#'; UPDATE cdc_relay.destinations SET name = 'hooks#' WHERE name = 'orders#';
		UPDATE cdc_relay.destinations SET name = 'orders#' WHERE name = 'x#'`, stays: true},
}

// statement puts in the number, and the statement by which a tenant registers its destination.
func (b *testbed) statement(sql string, number int) string {
	for tenant, name := range map[string]string{"a": "hooks#", "b": "hooks#"} {
		if strings.Contains(sql, "'orders#'") && tenant == "b" {
			name = "orders#"
		}
		sql = strings.ReplaceAll(sql, "INSERT#"+tenant, fmt.Sprintf(`INSERT INTO cdc_relay.destinations (name, tenant, url,
			secrets, settings)
			VALUES ('%s', '%s#', '%s/%[2]s#', '{%[4]s}',
			'{"allow_private_networks": true}')`, name, tenant, b.receiver.URL, secret))
	}
	return strings.ReplaceAll(sql, "#", fmt.Sprint(number))
}

// rejectUntil makes the receiver reject events by their kinds until the flag is set.
func (b *testbed) rejectUntil() (repaired *atomic.Bool) {
	repaired = new(atomic.Bool)
	b.receiver.respondWith(func(w http.ResponseWriter, r request) {
		switch {
		case repaired.Load():
		case strings.Contains(r.body, "parked"):
			w.WriteHeader(http.StatusServiceUnavailable)
		case strings.Contains(r.body, "dead"):
			w.WriteHeader(http.StatusGone)
		}
	})
	return repaired
}

// emit commits events of a tenant.
func (b *testbed) emit(t *testing.T, tenant, kind string, n int) {
	t.Helper()
	b.Exec(t, `INSERT INTO outbox_events (id, tenant, event_type, payload)
		SELECT gen_random_uuid(), $1, split_part($1, '-', 1), json_build_object('of', $1::text, 'kind', $2::text, 'n', n)
		FROM generate_series(1, $3::int) n`, tenant, kind, n)
}

// countByTenant counts the received events by path and kind, and fails if one belongs to another tenant.
func (b *testbed) countByTenant(t *testing.T) map[string]map[string]int {
	t.Helper()
	got := make(map[string]map[string]int)
	for _, r := range b.receiver.accepted() {
		var event struct{ Of, Kind string }
		if err := json.Unmarshal([]byte(r.body), &event); err != nil {
			t.Fatal(err)
		}
		path := r.path[strings.LastIndex(r.path, "/")+1:]
		if event.Of != path {
			t.Errorf("%s got an event of %s: %s", path, event.Of, r.body)
		}
		if got[path] == nil {
			got[path] = make(map[string]int)
		}
		got[path][event.Kind]++
	}
	return got
}

// TestReusedDestinationNameGetsNoOldEvents gives the names of dynamic destinations to other tenants in several
// ways while events are parked, dead or being replayed. Each receiver gets only its own tenant's events.
func TestReusedDestinationNameGetsNoOldEvents(t *testing.T) {
	t.Parallel()
	b := setupRows(t, `
destinations:
  - { name: config, url: "http://receiver.example/config", secrets: [ `+secret+` ],
      allow_private_networks: true, match: { event_types: [ config ] } }
retry: { inline: { attempts: 1, min_wait: 10ms, max_wait: 10ms }, schedule: [ 1h, 1h ] }
circuit_breaker: { failure_share: 1, min_rounds: 1000, window: 10s, pause: 1s }
`)
	b.replaceConfig(t, "http://receiver.example", b.receiver.URL)
	repaired := b.rejectUntil()
	relay := b.start(t)
	tenants := []string{"config"}
	for i := range takeovers {
		b.Exec(t, b.statement("INSERT#a", i))
		tenants = append(tenants, fmt.Sprintf("a%d", i))
	}
	for _, tenant := range tenants {
		b.emit(t, tenant, "parked", 2)
		b.emit(t, tenant, "dead", 1)
		b.emit(t, tenant, "delivered", 5)
	}
	b.awaitConfirmed(t)
	await.For(t, "all events to be parked, dead or delivered", func() bool {
		return database.One[int](t, b.Database, `SELECT (SELECT count(*) FROM cdc_relay.dead_letters) + (SELECT count(*)
			FROM cdc_relay.deliveries)`) == 8*len(tenants)
	})
	if code, _, stderr := b.run(t, "replay", "--since", "1h", "--rate", "10", "--detach"); code != 0 {
		t.Fatal(stderr)
	}
	for i, way := range takeovers {
		b.Exec(t, "BEGIN; "+b.statement(way.sql, i)+"; COMMIT")
	}
	b.replaceConfig(t, "name: config,", "name: another,")
	relay.stop(t)
	b.start(t)
	b.Exec(
		t, strings.ReplaceAll(b.statement("INSERT#b", len(takeovers)), fmt.Sprintf("'hooks%d'", len(takeovers)), "'config'"),
	)
	b.awaitConfirmed(t)
	repaired.Store(true)
	b.Exec(t, `UPDATE cdc_relay.dead_letters SET next_attempt_at = now() WHERE state = 'SCHEDULED'`)
	gone := 1 // of the config
	for i, way := range takeovers {
		b.emit(t, fmt.Sprintf("b%d", i), "new", 1)
		if !way.stays {
			gone++
		}
	}
	b.emit(t, fmt.Sprintf("b%d", len(takeovers)), "new", 1)
	await.For(t, "events of removed destinations to be dead", func() bool {
		return database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.dead_letters WHERE state = 'DEAD'
			AND reason SIMILAR TO '%(was removed|no such destination)%'`) >= 2*gone
	})
	for _, args := range [][]string{
		{"dlq", "replay", "--all"},
		{"replay", "--since", "1h"},
		{"replay", "--since", "1h", "--destination", "hooks0"},
		{"replay", "--since", "1h", "--destination", "hooks0", "--missing"},
	} {
		b.run(t, args...) // Some of these find nothing to send, and exit with 1.
	}
	await.For(t, "all jobs to end", func() bool {
		return database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.replays WHERE state <> 'DONE'`) == 0
	})
	b.awaitConfirmed(t)
	got := b.countByTenant(t)
	for i, way := range takeovers {
		a, next := got[fmt.Sprintf("a%d", i)], got[fmt.Sprintf("b%d", i)]
		if way.stays != (a["parked"] >= 2) || way.stays != (a["dead"] >= 1) || a["delivered"] < 5 {
			t.Errorf("%s: the previous tenant got %v", way.name, a)
		}
		if way.name != "tenant and back" && next["new"] < 1 {
			t.Errorf("%s: the next tenant got %v", way.name, next)
		}
	}
}
