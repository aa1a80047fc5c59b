package upgrade

import (
	"fmt"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/kit"
)

// replaysNoRowWithReusedID: the earlier release delivers an event of acme. After the upgrade, an event of bolt gets its
// id. A replay must send that event neither to acme, nor twice to a destination of all tenants.
func replaysNoRowWithReusedID(t *testing.T, before, now string) {
	log := kit.NewReceiver(t)
	i := install(t, dynamicConfig+fmt.Sprintf(
		"destinations: [ { name: all, url: %s/all, secrets: [ %s ], allow_private_networks: true } ]\n", log.Origin, secret))
	i.Exec(t, `ALTER TABLE outbox_events DROP id, ADD id serial PRIMARY KEY`)
	const insert = `INSERT INTO outbox_events (tenant, payload) VALUES ($1, to_jsonb($1::text))`
	i.run(before, "init")
	i.run(before, "run", "--until-drained")
	i.run(before, "checkpoint", "save", "first")
	i.addDestinations(log, "acme", "acme")
	i.Exec(t, insert, "acme")
	i.run(before, "run", "--until-drained")
	wantRequests(t, log, `/acme "acme"`, `/all "acme"`)

	i.run(now, "init")
	i.start(now)
	i.run(now, "replay", "--from-checkpoint", "first")
	wantRequests(t, log, `/acme "acme"`, `/all "acme"`)

	i.Exec(t, `TRUNCATE outbox_events RESTART IDENTITY`)
	i.Exec(t, insert, "bolt")
	i.await(`processed_at IS NOT NULL FROM outbox_events`)
	wantRequests(t, log, `/all "bolt"`)
	i.run(now, "replay", "--from-checkpoint", "first")
	wantRequests(t, log, `/all "bolt"`)
}
