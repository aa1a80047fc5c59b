package main

import (
	"context"
	"fmt"
)

const versionedEndpoints = 100

const twoConversions = `payload_versions:
  - name: v1
  - { name: v2, changes: [ { event_types: [ "*" ], down: ".total = .total.amount" } ] }
  - { name: v3, changes: [ { event_types: [ "*" ], down: ".total = .price | del(.price)" } ] }
`

// payloadVersions compares drains to 100 endpoints that need two conversions with drains without versions. A broadcast
// shares its conversions, and an event of one tenant can't.
func (b *bench) payloadVersions(ctx context.Context, name string, g *goals) error {
	for _, c := range []struct {
		what            string
		tenants, events int
	}{
		{"each event to all", 1, b.events / versionedEndpoints / 2},
		{"each event to one", versionedEndpoints, b.events / 2},
	} {
		var rates []float64
		for i, versions := range []string{"", twoConversions} {
			rate, err := b.drainVersioned(ctx, fmt.Sprint(name, "_", c.tenants, "_", i), versions, c.tenants, c.events)
			if err != nil {
				return err
			}
			rates = append(rates, rate)
		}
		g.least("drain to 100 endpoints with two conversions / without versions, "+c.what, 0.8, rates[1]/rates[0])
	}
	return nil
}

func (b *bench) drainVersioned(ctx context.Context, name, versions string, tenants, events int) (_ float64, err error) {
	r := newReceiver()
	defer r.Close()
	config := versions + "outbox: { columns: { tenant: tenant, headers: headers } }\n" +
		"destinations_table: { enabled: true }\n"
	s, err := b.start(ctx, name, config)
	if err != nil {
		return 0, err
	}
	defer func() { err = firstError(err, s.stop(ctx)) }()
	if err := s.end(); err != nil {
		return 0, err
	}
	_, err = s.conn.Exec(ctx, `INSERT INTO cdc_relay.destinations (name, tenant, url, secrets, settings)
		SELECT 'd' || n, 't' || n % $2::int, $3, ARRAY[$4], '{"allow_private_networks": true}'
		FROM generate_series(1, $1::int) n`, versionedEndpoints, tenants, r.URL, secret)
	if err != nil {
		return 0, err
	}
	_, err = s.conn.Exec(ctx, `INSERT INTO outbox_events (aggregate_id, event_type, tenant, headers, payload)
		SELECT gen_random_uuid(), 'order.paid', 't' || n % $2::int, '{"Payload-Version": "v3"}',
			jsonb_build_object('price', jsonb_build_object('amount', 12.50, 'currency', 'EUR'), 'order', n, 'items',
				(SELECT jsonb_agg(jsonb_build_object('sku', 'A-' || i, 'quantity', i, 'name', 'A lamp'))
				FROM generate_series(1, 5) i))
		FROM generate_series(1, $1::int) n`, events, tenants)
	if err != nil {
		return 0, err
	}
	end, err := s.flushed(ctx)
	if err != nil {
		return 0, err
	}
	return s.drainedBy(ctx, config, r, events, end)
}
