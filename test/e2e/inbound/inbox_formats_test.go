package inbound

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

func TestInboxAcceptsEachFormatOfTheRelay(t *testing.T) {
	t.Parallel()
	const batch, bearer = "batch: { max_events: 3, max_wait: 1s }, ", "auth: { bearer: " + Secret + " }, "
	formats := map[string]struct{ destination, partner string }{
		"payload":   {"body: payload", "preset: standard"},
		"envelope":  {"body: standard", "preset: standard"},
		"batch":     {batch + "body: standard", `preset: standard, split: "@this", event_id: [ "json:id" ]`},
		"ce":        {bearer + "body: cloudevents", "preset: cloudevents"},
		"ce-binary": {bearer + "body: cloudevents-binary", "preset: cloudevents"},
		"ce-batch":  {bearer + batch + "body: cloudevents", "preset: cloudevents"},
	}
	b := &InboxTestbed{Testbed: Setup(t, ""), Address: ports.Free(t)}
	var destinations, partners strings.Builder
	for name, format := range formats {
		common := fmt.Sprintf("name: %s, secrets: [ %s ]", name, Secret)
		fmt.Fprintf(&partners, "    - { %s, %s }\n", common, format.partner)
		fmt.Fprintf(&destinations, "  - { %s, url: 'http://%s/webhooks/%s/', allow_private_networks: true, %s }\n",
			common, b.Address, name, format.destination)
	}
	b.Configure(t, fmt.Sprintf("destinations:\n%sinbox:\n  listen: %q\n  partners:\n%s",
		&destinations, b.Address, &partners))
	if code, _, errs := b.Run(t, "init"); code != 0 {
		t.Fatalf("init: exit code %d\n%s", code, errs)
	}
	b.StartInbox(t)
	b.Exec(t, `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, event_type, payload)
		SELECT gen_random_uuid(), 'order', gen_random_uuid(), 'größe "XL" 5%', payload::jsonb
		FROM unnest(ARRAY['{"name": "Müller"}', '[1, 2]', '{"total": 12.50}']) payload`)
	await.For(t, "all events to be delivered", func() bool {
		return database.One[bool](t, b.Database, `SELECT count(processed_at) = 3 FROM outbox_events`)
	})
	for name := range formats {
		intact := database.One[int](t, b.Database, `SELECT count(*)::int FROM webhook_inbox i JOIN outbox_events o
			ON i.partner_event_id LIKE '%' || o.id AND i.event_type = o.event_type
				AND coalesce(i.payload->'data', i.payload) = o.payload::jsonb
			WHERE i.partner_name = $1 AND i.signature_verified`, name)
		if intact != 3 {
			t.Errorf("%s: %d of 3 events are stored with their id, type and payload", name, intact)
		}
	}
}

func TestInitAddsTheTableOfVariantsToAnEarlierInbox(t *testing.T) {
	t.Parallel()
	b := InboxSetup(t, "", "")
	b.MustRun(t, "init")
	b.Exec(t, `DROP TABLE cdc_relay.inbox_variants`)
	b.MustRun(t, "init")
	if !database.One[bool](t, b.Database, `SELECT to_regclass('cdc_relay.inbox_variants') IS NOT NULL`) {
		t.Error("the table is missing")
	}
}
