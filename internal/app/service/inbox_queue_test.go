package service_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	_ "github.com/cdc-relay/cdc-relay/dispatcher/broker/redis"
	"github.com/cdc-relay/cdc-relay/internal/app/install"
	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// setupInboxQueue installs an inbox with a queue. No webhook arrives, so nothing connects to the queue.
func setupInboxQueue(t *testing.T, rest string) *fixture {
	t.Helper()
	b := setup(t, "")
	queue := fmt.Sprintf(`queue: { kind: redis, url: "redis://:hunter2@%s/0?stream=wake" }, handler:`,
		b.receiver.Listener.Addr())
	b.cfg = b.load(t, strings.Replace(partner, "handler:", queue, 1)+rest)
	b.Exec(t, `CREATE FUNCTION public.apply(jsonb) RETURNS void LANGUAGE sql AS ''`)
	if _, err := install.Init(t.Context(), b.cfg, "", nil); err != nil {
		t.Fatal(err)
	}
	return b
}

func TestInboxQueueAloneMarksNoOutboxRows(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for name, c := range map[string]struct {
		config string
		marked bool
	}{
		"alone":                     {config: "destinations: []\n"},
		"alone, with a new table":   {config: "destinations: []\n" + outboxPattern},
		"with dynamic destinations": {config: "destinations: []\ndestinations_table: { enabled: true }\n", marked: true},
		"with a static destination": {marked: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupInboxQueue(t, c.config)
			for i := range b.cfg.Destinations {
				b.cfg.Destinations[i].Match.EventTypes = []string{"other"}
			}
			if len(b.cfg.Outboxes) > 0 {
				b.Exec(t, `CREATE TABLE outbox_events (LIKE first INCLUDING ALL)`)
			}
			b.insert(t)
			if err := b.drain(t); err != nil {
				t.Fatal(err)
			}
			if got := database.One[bool](t, b.Database, `SELECT processed_at IS NOT NULL FROM outbox_events`); got != c.marked {
				t.Errorf("the unmatched row is marked: %t, want %t", got, c.marked)
			}
		})
	}
}

func TestInboxQueueCanBeDiagnosed(t *testing.T) {
	t.Parallel()
	b := setupInboxQueue(t, "")
	ops := wiring.Operator(&b.cfg, wiring.Database{Pool: b.Pool(t), Now: time.Now}, "test")
	if err := ops.Destinations.Pause(t.Context(), "ada", "inbox-queue"); err != nil {
		t.Fatal(err)
	}
	d, err := ops.Destinations.Diagnose(t.Context(), "inbox-queue", time.Minute)
	if err != nil || d.Kind != "redis" || !d.Static || d.Paused == nil || strings.Contains(d.URL, "hunter2") {
		t.Errorf("got %+v, %v; want a paused static Redis queue without its password", d, err)
	}
}
