package service_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/app/install"
	"github.com/cdc-relay/cdc-relay/internal/app/service"
	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

func TestTakingLostShardFailsIfConfigured(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	b.cfg.Slot.Shards, b.cfg.Slot.OnLost = 2, "fail"
	if _, err := install.Init(t.Context(), b.cfg, "", nil); err != nil {
		t.Fatal(err)
	}
	// During a reshard the start checks no slots, so the process finds the loss when it takes the shard.
	if err := wiring.Shards(&b.cfg, b.Pool(t)).StartReshard(t.Context(), 2, 3); err != nil {
		t.Fatal(err)
	}
	b.Exec(t, `SELECT pg_drop_replication_slot($1)`, sharding.Names(b.Name, 2)[1])
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := service.Run(ctx, service.Options{Config: b.cfg, Log: zerolog.Nop()})
	if !strings.Contains(hint.Of(err), "slot.on_lost") {
		t.Errorf("got %v, want the error of a lost slot", err)
	}
}

// The creation of a slot can take hours, because it waits for every open transaction.
func TestTakingAShardWaitsForNoSetUp(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	b.cfg.Slot.Shards = 2
	stopFirst := b.run(t)
	b.awaitLogged(t, `"message":"streaming"`, 2)
	b.run(t)
	b.awaitLogged(t, `"message":"streaming"`, 3)
	err := reconcile.WhileCreating(t.Context(), b.Pool(t), b.cfg.Database.Schema, func(context.Context) error {
		stopFirst()
		for range 30 {
			b.insert(t)
		}
		await.For(t, "the events of both shards arrive", b.received(30))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// Nothing is sent during a set-up, and the processes would take turns with one for each shard.
func TestRelaysRestartAfterAReshardWithoutASetUp(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	b.runStreaming(t)
	if err := install.Reshard(t.Context(), b.cfg, 2, false, func(provision.Step) {}); err != nil {
		t.Fatal(err)
	}
	for range 30 {
		b.insert(t)
	}
	await.For(t, "the events of both shards arrive", b.received(30))
	if n := strings.Count(b.awaitLog(t, `(?s).*`)[0], `"object":"slot `); n != 1 {
		t.Errorf("%d slots were set up, want only that of the start", n)
	}
	const countUnnamed = `SELECT count(*) FROM cdc_relay.slot_state WHERE publication IS DISTINCT FROM slot_name`
	if n := database.One[int](t, b.Database, countUnnamed); n != 0 {
		t.Errorf("the state of %d slots lacks their publication", n)
	}
}

// Otherwise the first process that is back takes all new shards, and has to give most of them up again.
func TestProcessStaysKnownThroughAReshard(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	b.cfg.Slot.Shards = 2
	b.runStreaming(t)
	b.Exec(t, `CREATE TABLE departures (id text);
		CREATE FUNCTION depart() RETURNS trigger LANGUAGE plpgsql
			AS $$ BEGIN INSERT INTO public.departures VALUES (OLD.id); RETURN NULL; END $$;
		CREATE TRIGGER gone AFTER DELETE ON cdc_relay.shard_holders FOR EACH ROW EXECUTE FUNCTION depart()`)
	if err := install.Reshard(t.Context(), b.cfg, 3, false, func(provision.Step) {}); err != nil {
		t.Fatal(err)
	}
	b.awaitLog(t, `"of":3`)
	if n := database.One[int](t, b.Database, `SELECT count(*) FROM departures`); n != 0 {
		t.Errorf("the process has unregistered %d times", n)
	}
}

func TestStoppingProcessKeepsItsShardUntilDeliveriesEnd(t *testing.T) {
	t.Parallel()
	var requested atomic.Bool
	answered, answer := context.WithCancel(t.Context())
	slow := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		requested.Store(true)
		<-answered.Done()
	}))
	t.Cleanup(slow.Close)
	b := setup(t, "")
	b.cfg.Slot.Shards, b.cfg.ShutdownTimeout = 2, time.Minute
	b.cfg.Destinations[0].URL, b.cfg.Destinations[0].Timeout = slow.URL, time.Minute
	if _, err := install.Init(t.Context(), b.cfg, "", nil); err != nil {
		t.Fatal(err)
	}
	stop := b.run(t)
	b.insert(t)
	await.For(t, "the request is in flight", requested.Load)

	go stop()
	heartbeats := make(map[string]bool)
	await.For(t, "heartbeats continue", func() bool {
		heartbeats[database.One[string](t, b.Database, `SELECT seen_at::text FROM cdc_relay.shard_holders`)] = true
		return len(heartbeats) > 3
	})
	answer()
	stop()
	if n := database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.deliveries`); n != 1 {
		t.Errorf("%d deliveries are logged, want 1", n)
	}
}

// A relay whose role owns nothing can't drop the publications of removed shards.
func TestReshardReplacesTheFilterOfALeftoverPublication(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := setup(t, "")
	b.cfg.Slot.Shards = 2
	if _, err := install.Init(t.Context(), b.cfg, "", nil); err != nil {
		t.Fatal(err)
	}
	leftover := `CREATE PUBLICATION ` + b.Name + `_2 FOR TABLE outbox_events`
	if database.One[bool](t, b.Database, `SELECT current_setting('server_version_num')::int >= 150000`) {
		leftover += ` WHERE (length(event_type) % 4 = 2)`
	}
	b.Exec(t, leftover+` WITH (publish = 'insert', publish_via_partition_root)`)
	if err := install.Reshard(t.Context(), b.cfg, 3, false, func(provision.Step) {}); err != nil {
		t.Fatal(err)
	}
	for range 60 {
		b.insert(t)
	}
	b.run(t)
	await.For(t, "the events of all shards arrive", b.received(60))
}
