package service_test

import (
	"fmt"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/install"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/wiring"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// TestReshardKeepsReloadedConfig: a reshard starts the relays again, with the configuration that was loaded last.
func TestReshardKeepsReloadedConfig(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	b.run(t)
	await(t, "the relay delivers", func() bool {
		o, err := wiring.Overview(t.Context(), b.cfg)
		return err == nil && o.Streamer() != nil
	})
	b.reload(t, fmt.Sprintf(
		"destinations: [ { name: main, url: %q, secrets: [ x ], allow_private_networks: true, "+
			"match: { event_types: [ y ] } } ]\n",
		b.receiver.URL,
	))
	settled := func(events int) func() bool {
		return func() bool {
			return database.One[int](t, b.Database,
				`SELECT count(*) FROM outbox_events WHERE processed_at IS NOT NULL`) == events
		}
	}
	b.insert(t)
	await(t, "the event that no destination matches is settled", settled(1))
	if err := install.Reshard(t.Context(), b.cfg, 2, false, func(provision.Step) {}); err != nil {
		t.Fatal(err)
	}
	b.insert(t)
	await(t, "the next one is settled", settled(2))
	if b.received(1)() {
		t.Error("an event was delivered by the configuration from before the reload")
	}
}

func TestReloadWarnsOfPartsThatNeedRestart(t *testing.T) {
	t.Parallel()
	const inbox = `inbox: { listen: "127.0.0.1:0", partners: [ { name: hub, preset: github, secrets: [ x ] } ] }` + "\n"
	for part, without := range map[string]string{"relay": inbox + "# inbox alone\n", "inbox": ""} {
		b := setup(t, without)
		b.run(t)
		b.reload(t, inbox)
		b.awaitLog(t, "can't start the "+part+"; restart")
	}
}
