package upgrade

import (
	"fmt"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/released"
)

// TestUpgradeAndGoBackDuringADrain runs the previous release as the leader, and then as a standby, which sends parked
// events too.
func TestUpgradeAndGoBackDuringADrain(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const events = 2400
	before, r := released.Previous().Program(t), newReceiver(t)
	i := install(t, fmt.Sprintf(
		"destinations: [ { name: main, url: %q, secrets: [ %s ], allow_private_networks: true, rate_limit: 200 } ]\n",
		r.url, secret))
	i.run(before, "init")
	i.run(before, "destination", "pause", "main")
	stopOld := i.start(before)
	i.Exec(t, `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, payload) SELECT gen_random_uuid(), 'order',
		md5((n % 400)::text)::uuid, jsonb_build_object('n', n) FROM generate_series(1, $1::int) n`, events)
	i.await(fmt.Sprintf(`count(*) = %d FROM cdc_relay.dead_letters`, events))
	i.run(current, "init")
	stopNew := i.start(current)
	i.await(`count(*) = 2 FROM cdc_relay.instances`)
	i.run(current, "destination", "resume", "main")
	r.await(t, events/8)
	stopOld()
	i.await(`EXISTS (SELECT FROM cdc_relay.claims WHERE term IS NOT NULL)`)
	i.start(before)
	r.await(t, events*2/3)
	stopNew()
	r.verify(t, events)
	i.await(`NOT EXISTS (SELECT FROM outbox_events WHERE processed_at IS NULL)`)
}
