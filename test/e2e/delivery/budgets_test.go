package delivery

import (
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// TestG6OversizedTransformsHarmNoOther starts the relay with dynamic destinations whose programs need gigabytes.
// The one with an expression that is too long is INVALID, the events of the other become dead letters, and the
// other tenant gets its events.
func TestG6OversizedTransformsHarmNoOther(t *testing.T) {
	t.Parallel()
	b := SetupRows(t, "")
	b.Exec(t, b.Register("good"))
	b.Exec(t, `INSERT INTO cdc_relay.destinations (name, tenant, url, secrets, settings, expression) VALUES
		('long', 'a', $1, ARRAY[$2], '{"allow_private_networks": true}', $3),
		('greedy', 'a', $1, ARRAY[$2], '{"allow_private_networks": true, "transform": "\"x\" * 2000000000 | length"}', NULL),
		('modest', 'a', $1 || '/modest', ARRAY[$2], '{"allow_private_networks": true, "transform": "{n: .amount}"}',
		'payload.amount > 1')`,
		b.Receiver.URL, Secret, strings.Repeat("payload.amount == 1 || ", 4000)+"true")
	b.Exec(t, `INSERT INTO outbox_events (id, tenant, event_type, payload) VALUES
		(gen_random_uuid(), 'a', 'x', '{"amount": 2}'), (gen_random_uuid(), 'a', 'x', '{}'),
		(gen_random_uuid(), 'b', 'x', '{"of": "b"}')`)
	b.Start(t)
	b.AwaitConfirmed(t)
	// On a busy machine, the programs' processes can take so long to start that the slot doesn't wait for them.
	b.AwaitTrue(t, `SELECT count(*) = 0 FROM cdc_relay.dead_letters WHERE state = 'SCHEDULED'`)
	went := b.DestinationsByEvent()
	if !went[`{"of": "b"}`]["good"] || !went[`{"amount": 2}`]["good"] || !went[`{"n":2}`]["modest"] ||
		len(b.Receiver.Accepted()) != 4 {
		t.Errorf("events went to %v", went)
	}
	dead := `SELECT string_agg(destination || ': ' || reason, '; ') FROM cdc_relay.dead_letters WHERE state = 'DEAD'`
	got := database.One[string](t, b.Database, dead)
	const reason = "greedy: transform: the program exceeds its limits: it needs more than 256 MB of memory"
	if strings.Count(got, reason) != 2 || strings.Count(got, ";") != 1 {
		t.Errorf("dead letters: %s", got)
	}
	await.For(t, "the reason in the row", func() bool {
		return database.One[bool](
			t, b.Database,
			`SELECT state = 'INVALID' AND strpos(state_reason, 'match: expression') > 0 FROM cdc_relay.destinations
				WHERE name = 'long'`,
		)
	})
}
