package upgrade

import (
	"fmt"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/released"
)

func TestTakeoverDuringAnImport(t *testing.T) {
	t.Parallel()
	before := released.Previous().Program(t)
	for _, way := range []string{"stop", "kill"} {
		t.Run("upgrade by "+way, func(t *testing.T) { takeOverDuringImport(t, before, current, way) })
		t.Run("back by "+way, func(t *testing.T) { takeOverDuringImport(t, current, before, way) })
	}
}

// importRows inserts the events from $1 to $2, of 300 aggregates.
const importRows = `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, tenant, payload)
	SELECT gen_random_uuid(), 'order', md5((n % 300)::text)::uuid, 'importer', jsonb_build_object('n', n)
	FROM generate_series($1::int, $2::int) n`

// takeOverDuringImport has the standby take over as soon as the leader has parked a part of one large transaction. The
// importer's endpoint is healthy, and only too slow for the window. Another tenant has live events.
func takeOverDuringImport(t *testing.T, first, second, way string) {
	t.Parallel()
	const window, imported, following = 500, 2500, 300
	importer, live := newReceiver(t), newReceiver(t)
	importer.isSlow.Store(true)
	i := install(t, dynamicConfig+fmt.Sprintf("window: { events: %d }\n", window))
	i.run(first, "init")
	i.run(first, "destination", "add", "importer", "--tenant", "importer", "--url", importer.url, "--secret", secret,
		"--set", "allow_private_networks=true", "--set", "concurrency=8")
	i.run(first, "destination", "add", "live", "--tenant", "acme", "--url", live.url, "--secret", secret,
		"--set", "allow_private_networks=true")
	leader := i.startProcess(first)
	stopWriting, written := write(t, i.URL)
	defer stopWriting()
	live.await(t, 1)
	i.run(current, "init")
	i.start(second)
	i.await(`count(*) = 2 FROM cdc_relay.instances`)

	const isParked = `EXISTS (SELECT FROM cdc_relay.dead_letters WHERE destination = 'importer' AND state = 'SCHEDULED')`
	i.Exec(t, importRows, 1, imported)
	importer.await(t, 1)
	i.await(isParked)
	i.passSlot(leader, way)
	if !database.One[bool](t, i.Database, `SELECT `+isParked) {
		t.Error("the import has ended before the takeover")
	}
	i.Exec(t, importRows, imported+1, imported+following) // These must not overtake the other release's letters.
	live.awaitMore(t)
	stopWriting()
	events := <-written
	importer.isSlow.Store(false)

	importer.await(t, imported+following)
	i.await(`NOT EXISTS (SELECT FROM cdc_relay.dead_letters WHERE state <> 'DELIVERED')`)
	i.await(`NOT EXISTS (SELECT FROM outbox_events WHERE processed_at IS NULL)`)
	unrecorded := window
	if way == "stop" {
		unrecorded = 0
	}
	importer.verifyWith(t, imported+following, unrecorded)
	live.verifyWith(t, events, unrecorded)
}
