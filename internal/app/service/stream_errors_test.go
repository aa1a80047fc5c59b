package service_test

import (
	"errors"
	"net/http"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/app/install"
	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/test/await"
)

// runStreaming starts a process with an inbox, and returns the URL of its admin listener when it streams.
func runStreaming(t *testing.T, shards int) (b *fixture, admin string) {
	t.Helper()
	b = setup(t, partner)
	b.cfg.Slot.Shards = shards
	if _, err := install.Init(t.Context(), b.cfg, "", nil); err != nil {
		t.Fatal(err)
	}
	b.run(t)
	admin = b.listenerURL(t, "admin")
	awaitResponse(t, admin+"/readyz", http.StatusOK, "streaming")
	return b, admin
}

func TestRowWithRenamedColumnStopsOnlyTheStream(t *testing.T) {
	t.Parallel()
	b, admin := runStreaming(t, 1)
	// In one transaction, so that the row arrives before the periodic check can notice the name.
	b.Exec(t, `ALTER TABLE outbox_events RENAME payload TO body;
		INSERT INTO outbox_events (id, body) VALUES (gen_random_uuid(), '1')`)
	b.awaitLogged(t, "replication connection lost", 2)
	awaitResponse(t, admin+"/readyz", http.StatusServiceUnavailable, "payload")
	awaitResponse(t, admin+"/readyz/traffic", http.StatusOK, "serving")
	b.postWebhook(t)

	b.Exec(t, `ALTER TABLE outbox_events RENAME body TO payload`)
	await.For(t, "the row arrives", b.received(1))
	awaitResponse(t, admin+"/readyz", http.StatusOK, "streaming")
}

func TestFailedRestartAfterReshardStopsOnlyTheRelays(t *testing.T) {
	t.Parallel()
	b, admin := runStreaming(t, 2)
	ctx := t.Context()
	err := wiring.WithTables(ctx, &b.cfg, func(db wiring.Database) error {
		change := wiring.Reshard(&b.cfg, db.Pool, func(provision.Step) {})
		err := errors.Join(change.Shards.StartReshard(ctx, 2, 1), change.CreateSlots(ctx, 2, 1))
		b.Exec(t, `ALTER TABLE outbox_events RENAME payload TO body`)
		return errors.Join(err, change.Shards.StopRelays(ctx))
	})
	if err != nil {
		t.Fatal(err)
	}
	b.awaitLog(t, "the outbox is being resharded")
	// Another process finishes the reshard.
	b.Exec(t, `UPDATE cdc_relay.shards SET number = 1, becoming = NULL, stops_until = NULL`)
	b.awaitLog(t, "could not restart the relays")
	awaitResponse(t, admin+"/readyz", http.StatusServiceUnavailable, "payload")
	b.postWebhook(t)

	b.Exec(t, `ALTER TABLE outbox_events RENAME body TO payload`)
	awaitResponse(t, admin+"/readyz", http.StatusOK, "streaming")
	b.insert(t)
	await.For(t, "the row arrives", b.received(1))
}
