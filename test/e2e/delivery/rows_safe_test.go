package delivery

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// TestG9DynamicDestinationsAreRestricted adds dynamic destinations with private addresses and invalid settings.
// They reach nothing, are INVALID with a reason, affect no other destination, and no output contains a secret.
func TestG9DynamicDestinationsAreRestricted(t *testing.T) {
	t.Parallel()
	b := SetupRows(t, "retry: { inline: { attempts: 1 }, schedule: [ 1h ] }\n")
	address := ports.Free(t)
	b.AddConfig(t, fmt.Sprintf("admin: { listen: %q, token: %q, read_token: %q }\n", address, OperatorToken, ReaderToken))
	relay := b.Start(t)
	b.Exec(t, b.Register("good"))
	b.Exec(t, `INSERT INTO cdc_relay.destinations (name, tenant, url, secrets, settings, expression, kind) VALUES
		('inside', 'a', $1, '{whsec_aW5zaWRl}', '{}', NULL, 'http'),
		('by-name', 'a', replace($1, '127.0.0.1', 'localhost'), '{whsec_aW5zaWRl}', '{}', NULL, 'http'),
		('no-url', 'a', 'file:///etc/passwd', '{whsec_aW5zaWRl}', '{}', NULL, 'http'),
		('no-key', 'a', 'https://a.example.com', '{whsec_aW5zaWRl}', '{"timeot": "5s"}', NULL, 'http'),
		('no-secret', 'a', 'https://a.example.com', '{}', '{}', NULL, 'http'),
		('no-tenant', '', 'https://a.example.com', '{whsec_aW5zaWRl}', '{}', NULL, 'http'),
		('no-sense', 'a', 'https://a.example.com', '{whsec_aW5zaWRl}', '{}', 'payload.', 'http'),
		('no-kind', 'a', 'https://a.example.com', '{whsec_aW5zaWRl}', '{}', NULL, 'carrier-pigeon'),
		('no-place', 'a', 'https://a.example.com', '{whsec_aW5zaWRl}', '{"url": "https://b.example.com"}', NULL,
		'http')`, b.Receiver.URL)
	// Values that Postgres accepts and clients can't read: nested arrays, NULL elements and infinite times.
	b.Exec(t, `INSERT INTO cdc_relay.destinations (name, tenant, url, secrets, event_types, created_at, updated_at) VALUES
		('nested', 'a', 'https://a.example.com', '{{whsec_aW5zaWRl}}', '{{none,of}}', 'infinity', '0044-03-15 BC'),
		('nothing', 'a', 'https://a.example.com', '{NULL}', '{NULL}', '-infinity', now()),
		((SELECT string_agg(sha512(n::text::bytea)::text, '') FROM generate_series(1, 15) n), 'a', 'https://a.example.com',
		'{whsec_aW5zaWRl}', '{}', now(), now())`)
	b.Exec(t, `INSERT INTO outbox_events (id, tenant, event_type, payload)
		VALUES (gen_random_uuid(), 'a', 'x', '1'), (gen_random_uuid(), 'b', 'x', '2')`)
	b.AwaitConfirmed(t)
	got := b.Receiver.Requests()
	if len(got) != 2 || !strings.HasSuffix(got[0].Path, "/good") || !strings.HasSuffix(got[1].Path, "/good") {
		t.Errorf("%d requests arrived", len(got))
	}
	inside := database.One[string](t, b.Database, `SELECT string_agg(destination || ': ' || (attempts -> 0 ->> 'error'),
		'; ' ORDER BY destination) FROM cdc_relay.dead_letters`)
	if strings.Count(inside, "not a public address") != 2 {
		t.Errorf("private addresses were tried: %s", inside)
	}
	await.For(t, "the long name to be rejected", func() bool {
		return database.One[bool](t, b.Database, `SELECT state = 'INVALID' AND strpos(state_reason, 'the limit is 500') > 0
			FROM cdc_relay.destinations WHERE length(name) > 500`)
	})
	for name, reason := range map[string]string{
		"no-url": "url: is not an http or https URL", "no-key": "timeot", "no-secret": "secrets: is empty",
		"no-tenant": "tenant: is empty", "no-sense": "match:", "no-kind": "not http", "nothing": "secrets: ",
		"no-place": "url is a column, not a setting",
	} {
		await.For(t, name+" to be rejected", func() bool {
			return database.One[bool](t, b.Database, `SELECT state = 'INVALID' AND strpos(state_reason, $2) > 0
				FROM cdc_relay.destinations WHERE name = $1`, name, reason)
		})
	}
	// Once corrected, the destination gets later events.
	b.Exec(t, `UPDATE cdc_relay.destinations SET settings = '{}' WHERE name = 'no-key'`)
	await.For(t, "a corrected row to be active", func() bool {
		return database.One[bool](t, b.Database, `SELECT state = 'ACTIVE' FROM cdc_relay.destinations WHERE name = 'no-key'`)
	})

	shows := func(text string) bool {
		return strings.Contains(text, "aW5zaWRl") || strings.Contains(text, strings.TrimPrefix(Secret, "whsec_"))
	}
	a := &AdminTestbed{Testbed: b, Relay: relay, Site: "http://" + address}
	for _, path := range []string{
		"/api/v1/destinations", "/api/v1/destinations/good", "/destinations", "/destinations/good", "/api/v1/overview",
		"/metrics",
	} {
		code, text := a.Call(t, "GET", path, ReaderToken, "")
		if code != http.StatusOK || shows(text) {
			t.Errorf("%s: %d, or a secret: %.200s", path, code, text)
		}
	}
	for _, request := range []string{
		"POST /api/v1/destinations", "PATCH /api/v1/destinations/good", "DELETE /api/v1/destinations/good",
		"POST /api/v1/destinations/good/rotate", "POST /api/v1/destinations/good/test",
	} {
		method, path, _ := strings.Cut(request, " ")
		if code, text := a.Call(t, method, path, ReaderToken, `{}`); code != http.StatusForbidden {
			t.Errorf("%s with the read token: %d %s", request, code, text)
		}
	}
	code, text := a.Call(t, "POST", "/api/v1/destinations/inside/test", OperatorToken, `{}`)
	if code != http.StatusOK || !strings.Contains(text, "not a public address") {
		t.Errorf("a test of a private address: %d %s", code, text)
	}
	if shows(relay.Log.String()) {
		t.Error("the log contains a secret")
	}
}
