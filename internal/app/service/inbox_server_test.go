package service_test

import (
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/app/install"
	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

func TestInboxWithoutHandlerAppliesRetention(t *testing.T) {
	t.Parallel()
	b := setup(t, `# inbox alone
inbox:
  listen: "127.0.0.1:0"
  partners: [ { name: hub, preset: github, secrets: [ x ] } ]
  processing: { retention: 60d }
`)
	if err := inbox.Migrate(t.Context(), b.Conn, b.cfg.InboxTables()); err != nil {
		t.Fatal(err)
	}
	b.Exec(t, `INSERT INTO webhook_inbox (id, partner_name, partner_event_id, payload, status, processed_at)
		SELECT gen_random_uuid(), 'hub', name, '{}', status, localtimestamp - make_interval(days => age)
		FROM (VALUES ('expired', 'PROCESSED', 61), ('recent', 'PROCESSED', 59), ('open', 'PENDING', 61))
			AS e (name, status, age)`)
	b.run(t)
	await.For(t, "only the expired event is deleted", func() bool {
		const left = `SELECT string_agg(partner_event_id || ' ' || status, ', ' ORDER BY status) FROM webhook_inbox`
		return database.One[string](t, b.Database, left) == "open PENDING, recent PROCESSED"
	})
}

func TestStatusNamesAnInboxHandlerThatIsDown(t *testing.T) {
	t.Parallel()
	b := setup(t, "# inbox alone\n"+strings.Replace(partner, "function: public.apply",
		`url: "http://`+ports.Free(t)+`", secrets: [ x ], allow_private_networks: true`, 1))
	if _, err := install.Init(t.Context(), b.cfg, "", nil); err != nil {
		t.Fatal(err)
	}
	b.Exec(t, `INSERT INTO webhook_inbox (id, partner_name, partner_event_id, payload, body, status)
		VALUES (gen_random_uuid(), 'hub', 'e', '{}', '{}', 'PENDING')`)
	b.run(t)
	await.For(t, "status to name the handler", func() bool {
		o, err := wiring.Overview(t.Context(), b.cfg)
		return err == nil && o.Summary.Level == status.Critical && o.Summary.Step == status.StepInbox
	})
}

// An event that is pending only between two probes publishes no topic, neither when it arrives nor when it is handled.
func TestFiguresForgetAnEventThatTheProbeHasMissed(t *testing.T) {
	t.Parallel()
	b := setup(t, `# inbox alone
inbox: { listen: "127.0.0.1:0", partners: [ { name: hub, preset: github, secrets: [ x ], late_after: 1s } ] }
`)
	b.probeInterval = time.Hour
	if _, err := install.Init(t.Context(), b.cfg, "", nil); err != nil {
		t.Fatal(err)
	}
	b.Exec(t, `INSERT INTO webhook_inbox (id, partner_name, partner_event_id, payload, status)
		VALUES (gen_random_uuid(), 'hub', 'e', '{}', 'PENDING')`)
	b.run(t)
	const pending = `cdc_relay_inbox_rows{partner="hub",status="PENDING"} `
	b.awaitMetric(t, pending+"1")
	b.awaitMetric(t, "cdc_relay_late_seconds{") // By now, the readings that follow the first probe are over.
	b.Exec(t, `UPDATE webhook_inbox SET status = 'PROCESSED'`)
	b.awaitMetric(t, `cdc_relay_inbox_behind_seconds{partner="hub"} 0`)
	b.awaitMetric(t, pending+"0")
}
