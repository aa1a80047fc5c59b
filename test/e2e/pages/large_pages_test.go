package pages

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// largeTables fills the outbox and the delivery log with {rows} events of the last week. Half of them went to a static
// destination and half to a customer's endpoint, except for the first hundred. At a third destination, half are dead
// and half are parked. The inbox has as many events, of which one in ten is in quarantine.
const largeTables = `
	CREATE VIEW e AS SELECT n, lpad(to_hex(n), 32, '0')::uuid AS id, '0/100'::pg_lsn + 2 * n AS lsn,
		now() - interval '6 days' * (1 - n::float8 / {rows}) AS at FROM generate_series(1, {rows}) n;
	INSERT INTO outbox_events (id, aggregate_type, aggregate_id, event_type, payload, tenant, created_at, processed_at)
		SELECT id, 'order', lpad(to_hex(n / 5), 32, '0')::uuid, CASE WHEN n = 200 THEN 'order.rare' ELSE 'order.paid' END,
			'{"total": 12.5}', 'acme', at, at FROM e;
	INSERT INTO cdc_relay.deliveries
			(outbox_id, destination, destination_id, commit_lsn, tx_index, delivered_at, attempts, status_code, latency_ms)
		SELECT e.id, CASE WHEN n <= 100 THEN 'rare' WHEN n % 2 = 0 THEN 'main' ELSE 'acme' END,
			CASE WHEN n > 100 AND n % 2 = 1 THEN (SELECT id FROM cdc_relay.destinations) ELSE '' END,
			lsn, 0, at + interval '1 second', 1, 200, 5 FROM e;
	INSERT INTO cdc_relay.dead_letters (outbox_id, destination, destination_id, state, reason, commit_lsn, tx_index,
			committed_at, event_type, payload, payload_kind, attempts, attempt_count, next_attempt_at)
		SELECT id, 'down', '', CASE WHEN 2 * n > {rows} THEN 'SCHEDULED' ELSE 'DEAD' END,
			CASE WHEN 2 * n > {rows} THEN 'waits for its next attempt' ELSE 'all attempts failed' END, lsn,
			0, now(), 'order.paid', '{}', 'json', '[{"status": 503}]', 1,
			CASE WHEN 2 * n > {rows} THEN now() + interval '1 day' END FROM e;
	INSERT INTO webhook_inbox (id, partner_name, partner_event_id, entity_key, payload, status, received_at)
		SELECT id, 'shop', n, n / 5, '{}', CASE WHEN n % 10 = 0 THEN 'QUARANTINED' ELSE 'PROCESSED' END, at FROM e;
	INSERT INTO cdc_relay.destination_statistics
		SELECT r, s, date_bin(make_interval(secs => s), now() - make_interval(secs => s * n), 'epoch'), 1000, 1, 1,
			array_fill(25, ARRAY[40])
		FROM (SELECT unnest(ARRAY['', 'main', 'down', id]) FROM cdc_relay.destinations) AS t (r),
			unnest(ARRAY[60, 1200, 7200]) s, generate_series(0, 84) n`

const largeConfig = `
admin: { listen: %q, token: "` + OperatorToken + `" }
portal: { listen: %q, secret: the-secret-that-signs-links-in-tests, event_types: { order.paid: An order was paid. } }
destinations:
  - { name: main, %[3]s }
  - { name: rare, %[3]s }
  - { name: down, %[3]s }
inbox:
  listen: %[4]q
  partners: [ { name: shop, verify: none, event_id: [ "json:id" ], entity_key: [ "json:entity" ] } ]
`

// TestPagesAnswerOnLargeTables logs how long each page, each request of the two APIs and each command takes.
func TestPagesAnswerOnLargeTables(t *testing.T) {
	long.Test(t)
	t.Parallel()
	admin, portal := ports.Free(t), ports.Free(t)
	b := SetupRows(t, fmt.Sprintf(largeConfig, admin, portal,
		fmt.Sprintf("url: %q, secrets: [ %s ], allow_private_networks: true", NewReceiver(t).URL, Secret),
		ports.Free(t)))
	// A new slot spares the relay the WAL of the rows.
	b.Exec(t, `SELECT pg_drop_replication_slot('`+b.Name+`'); DELETE FROM cdc_relay.slot_state;
		SET cdc_relay.silent = on; SET work_mem = '256MB'`)
	b.Exec(t, `INSERT INTO cdc_relay.destinations (name, tenant, url, secrets) VALUES ('acme', 'acme', $1, $2)`,
		b.Receiver.URL, []string{Secret})
	b.Exec(t, strings.ReplaceAll(largeTables, "{rows}", cmp.Or(os.Getenv("CDC_RELAY_TEST_PAGE_ROWS"), "2000")))
	b.Exec(t, `VACUUM ANALYZE outbox_events, cdc_relay.deliveries, cdc_relay.dead_letters, webhook_inbox`)
	b.Start(t)
	await.For(t, "the relay", func() bool { code, _ := GetBody("http://" + admin + "/readyz"); return code == 200 })

	measure := func(address, token, path, want string) {
		a := &AdminTestbed{Site: "http://" + address}
		var took [2]time.Duration
		for i := range took {
			began := time.Now()
			code, text := a.Call(t, "GET", path, token, "")
			if took[i] = time.Since(began).Round(time.Millisecond); code != http.StatusOK || !strings.Contains(text, want) {
				t.Errorf("%s: got %d without %q: %.300s", path, code, want, text)
			}
		}
		t.Logf("%8s, then %8s  %s", took[0], took[1], path)
	}
	const event = "00000000-0000-0000-0000-0000000000c8"
	for _, p := range [][2]string{
		{"/", "parked"},
		{"/?range=week", "in the last week"},
		{"/stream", "Confirmed LSN"},
		{"/destinations", "acme"},
		{"/destinations/main", "HTTP 200"},
		{"/destinations/main?range=day", "in the last day"},
		{"/destinations/main?range=week", "in the last week"},
		{"/destinations/main?event_type=order.rare", "Recent deliveries"},
		{"/destinations/main?outbox_id=" + event, "order.rare"},
		{"/destinations/rare", "Recent deliveries"},
		{"/destinations/down", "HTTP 503"},
		{"/destinations/acme", "HTTP 200"},
		{"/destinations/acme?event_type=order.rare", "Recent deliveries"},
		{"/events", "order.paid"},
		{"/events?event_type=order.rare", "Events"},
		{"/events?outbox_id=" + event, "order.rare"},
		{"/dead-letters", "HTTP 503"},
		{"/dead-letters?state=DEAD&error=503", "HTTP 503"},
		{"/dead-letters?state=SCHEDULED", "HTTP 503"},
		{"/dead-letters/causes", "HTTP 503"},
		{"/replays", "Checkpoints"},
		{"/receipts", "Receipts"},
		{"/audit", "Audit log"},
		{"/inbox", "shop"},
		{"/inbox/" + event, "shop"},
	} {
		measure(admin, OperatorToken, p[0], p[1])
	}
	for _, path := range []string{
		"/overview", "/samples", "/audit", "/checkpoints", "/replays", "/reported", "/destinations", "/destinations/down",
		"/dead-letters", "/dead-letters?event_type=order.rare", "/dead-letters/1", "/dead-letters/causes",
		"/receipts", "/receipts?tenant=acme",
		"/dead-letters/tallies", "/events", "/events?event_type=order.rare", "/events/" + event, "/inbox",
		"/inbox?status=QUARANTINED", "/inbox?entity=7", "/inbox/" + event, "/inbox/tenants",
	} {
		measure(admin, OperatorToken, "/api/v1"+path, "{")
	}
	measure(admin, OperatorToken, "/metrics", "cdc_relay_")
	measureCommands(t, b, event)
	_, link, _ := b.Run(t, "portal", "link", "--tenant", "acme")
	_, token, _ := strings.Cut(strings.TrimSpace(link), "token=")
	endpoint := "/endpoints/" + database.One[string](t, b.Database, `SELECT id FROM cdc_relay.destinations`)
	for _, path := range []string{
		"/endpoints", endpoint, endpoint + "/statistics?range=hour", endpoint + "/statistics?range=week", endpoint + "/tests",
		endpoint + "/deliveries", endpoint + "/deliveries?state=failed", endpoint + "/deliveries?event_type=order.rare",
		endpoint + "/deliveries?event_id=" + event, endpoint + "/deliveries?aggregate_id=" + event,
		endpoint + "/deliveries?until=" + time.Now().Add(-5*24*time.Hour).UTC().Format(time.RFC3339),
	} {
		measure(portal, token, "/api/v1/portal"+path, "{")
	}
}

// measureCommands ends with the commands that change something.
func measureCommands(t *testing.T, b *Testbed, event string) {
	for _, command := range []string{
		"status", "status --verbose", "doctor", "init", "destination list", "destination show down",
		"destination preview main --event ID", "event list", "event list --event-type order.rare",
		"event list --aggregate-id ID", "event show ID", "dlq list", "dlq causes", "dlq show --letter 1",
		"dlq retry --all --dry-run", "dlq discard --all --dry-run", "inbox list", "inbox list --entity 7", "inbox show ID",
		"inbox retry --all --dry-run", "inbox replay --all --dry-run", "replay --event ID --dry-run",
		"replay --since 7d --dry-run", "recover --destination main --since 1h --dry-run", "replay list", "checkpoint list",
		"reported", "checkpoint save before", "destination pause down", "dlq retry --letter 1", "dlq discard --letter 2",
		"erase --event ID --yes", "erase --aggregate-id ID --tenant acme --yes", "inbox discard ID",
		"dlq discard --all",
	} {
		began := time.Now()
		code, out, errs := b.Run(t, strings.Fields(strings.ReplaceAll(command, "ID", event))...)
		// status and doctor exit with the level of what they find.
		if isReport := strings.HasPrefix(command, "status") || command == "doctor"; code != 0 && !isReport || out == "" {
			t.Errorf("%s: exit code %d: %.300s", command, code, out+errs)
		}
		t.Logf("%8s  %s", time.Since(began).Round(time.Millisecond), command)
	}
}
