package e2e

import (
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// AddCustomer adds an endpoint of a tenant for all its events. The endpoint's path ends with its name.
func (b *Testbed) AddCustomer(t *testing.T, tenant, name string) {
	t.Helper()
	b.Exec(t, `INSERT INTO cdc_relay.destinations (tenant, name, url, secrets, settings)
		VALUES ($1, $2, $3, ARRAY[$4], '{"allow_private_networks": true}')`, tenant, name, b.Receiver.URL+"/"+name, Secret)
}

// TextAggregates lets the outbox of init take order numbers.
const TextAggregates = `ALTER TABLE outbox_events ALTER aggregate_id TYPE text`

// Order commits an event such as "acme 123 order.paid", and returns its id. The payload has that text as its label.
func (b *Testbed) Order(t *testing.T, label string) (id string) {
	t.Helper()
	return database.One[string](t, b.Database, `INSERT INTO outbox_events
			(id, tenant, aggregate_type, aggregate_id, event_type, payload)
		SELECT gen_random_uuid(), w[1], 'order', w[2], w[3], jsonb_build_object('label', $1::text, 'order', w[2]::bigint)
		FROM string_to_array($1, ' ') w RETURNING id::text`, label)
}

var orderLabel = regexp.MustCompile(`"label": ?"([^"]*)"`)

// WantOrders requires that an endpoint has accepted exactly these events of Order, in any order.
func (b *Testbed) WantOrders(t *testing.T, name string, want ...string) {
	t.Helper()
	await.Poll(30*time.Second, func() bool { return len(b.Bodies("/"+name)) >= len(want) })
	var got []string
	for _, body := range b.Bodies("/" + name) {
		got = append(got, orderLabel.FindStringSubmatch(body)[1])
	}
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		t.Errorf("%s has got %q, want %q", name, got, want)
	}
}

// OutliveLog makes the installation two months old, and its events 20 days, of which the delivery log has seven.
func (b *Testbed) OutliveLog(t *testing.T) {
	t.Helper()
	b.AwaitConfirmed(t)
	b.Exec(t, `UPDATE outbox_events SET created_at = created_at - interval '20d',
			processed_at = processed_at - interval '20d';
		UPDATE cdc_relay.destinations SET created_at = created_at - interval '60d';
		UPDATE cdc_relay.outboxes SET began_at = began_at - interval '60d';
		UPDATE cdc_relay.trimmed SET at = at - interval '60d';
		DELETE FROM cdc_relay.deliveries;
		DELETE FROM cdc_relay.dead_letters WHERE state = 'DISCARDED';
		INSERT INTO cdc_relay.trimmed (what, lsn, at)
		VALUES ('deliveries', pg_current_wal_insert_lsn(), now() - interval '7d')`)
}
