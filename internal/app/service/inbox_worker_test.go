package service_test

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/app/install"
	"github.com/cdc-relay/cdc-relay/internal/app/serverless"
	"github.com/cdc-relay/cdc-relay/internal/app/service"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/migrated"
)

func TestWorkerWithoutHandlerDoesNotStart(t *testing.T) {
	t.Parallel()
	if err := service.Work(t.Context(), service.Options{}, nil); !strings.Contains(hint.Of(err), "processing.handler") {
		t.Errorf("got %v, want a hint to set a handler", err)
	}
}

func TestLambdaWithoutHandlerLeavesEventsPending(t *testing.T) {
	t.Parallel()
	b := setup(t, "inbox: { partners: [{ name: shop, preset: stripe, verify: none }] }\n")
	if err := inbox.Migrate(t.Context(), b.Conn, b.cfg.InboxTables()); err != nil {
		t.Fatal(err)
	}
	err := service.WorkAsLambda(t.Context(), service.Options{Config: b.cfg}, func(l *serverless.Lambda) error {
		l.Drain = func(context.Context, time.Duration) error { return nil }
		for _, event := range []string{
			`{"requestContext": {}, "httpMethod": "POST", "path": "/webhooks/shop", "body": "{\"id\": 1}"}`,
			`{"source": "aws.events"}`,
		} {
			if _, err := l.Invoke(t.Context(), []byte(event)); err != nil {
				t.Errorf("%s: %v", event, err)
			}
		}
		_, err := l.Invoke(t.Context(), []byte(`{"Records": [{"eventSource": "aws:sqs"}]}`))
		return err
	})
	if err == nil || !strings.Contains(err.Error(), "handler") {
		t.Errorf("a message of SQS: got %v, want an error that asks for a handler", err)
	}
	if status := database.One[string](t, b.Database, `SELECT status FROM webhook_inbox`); status != "PENDING" {
		t.Errorf("the event is %s, want PENDING", status)
	}
}

func TestSQLHandlerHasOnlyAConfiguredTimeout(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]time.Duration{"": 0, ", timeout: 10s": 10 * time.Second} {
		b := setup(t, "inbox: { processing: { handler: { function: public.apply"+setting+" } } }\n")
		plain := inbox.SQLHandler{Function: []string{"public", "apply"}, Tables: b.cfg.InboxTables()}
		handler, err := b.cfg.InboxHandler(b.cfg.Inbox.Processing.Handler, nil)
		if err != nil || !reflect.DeepEqual(handler, plain.WithTimeout(want)) {
			t.Errorf("%q: got %+v, %v; want a timeout of %s", setting, handler, err, want)
		}
	}
}

func TestReloadGivesANewPartnerItsHandler(t *testing.T) {
	t.Parallel()
	const settings = `# inbox alone
inbox:
  listen: "127.0.0.1:0"
  processing: { handler: { function: public.common } }
  partners: [ { name: shop, preset: stripe, verify: none, %s } ]
`
	b := setup(t, fmt.Sprintf(settings, ""))
	if _, err := install.Init(t.Context(), b.cfg, "", nil); err != nil {
		t.Fatal(err)
	}
	b.Exec(t, `CREATE FUNCTION common(webhook_inbox) RETURNS text RETURN 'APPLIED';
		CREATE FUNCTION own(webhook_inbox) RETURNS text RETURN 'REJECTED'`)
	b.run(t)
	for range 2 { // The second reload begins when the first has finished.
		b.reload(t, fmt.Sprintf(settings, "handler: { function: public.own }"))
	}
	b.Exec(t, `INSERT INTO webhook_inbox (id, partner_name, payload, status)
		VALUES (gen_random_uuid(), 'shop', '{}', 'PENDING')`)
	outcome := ""
	await.For(t, "the event is processed", func() bool {
		outcome = database.One[string](t, b.Database, `SELECT coalesce(outcome, '') FROM webhook_inbox`)
		return outcome != ""
	})
	if outcome != "REJECTED" {
		t.Errorf("the event is %s, want the result of the partner's handler", outcome)
	}
}

func TestWorkersKeepToMaxConnections(t *testing.T) {
	t.Parallel()
	b := setup(t, partner)
	b.cfg.Database.MaxConnections = 3
	if err := inbox.Migrate(t.Context(), b.Conn, b.cfg.InboxTables()); err != nil {
		t.Fatal(err)
	}
	b.Exec(t, `CREATE TABLE sessions (pid integer);
		CREATE FUNCTION apply(webhook_inbox) RETURNS void LANGUAGE sql AS 'INSERT INTO sessions VALUES (pg_backend_pid())';
		INSERT INTO webhook_inbox (id, partner_name, partner_event_id, event_type, payload, headers, status, received_at,
			signature_verified)
		SELECT gen_random_uuid(), 'hub', n, 'push', '{}', '{}', 'PENDING', now() - interval '1 day', true
		FROM generate_series(1, 64) n`)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	done := make(chan error, 1)
	go func() { done <- service.Work(ctx, service.Options{Config: b.cfg}, nil) }()
	await.For(t, "all events are applied", func() bool {
		return database.One[int](t, b.Database, `SELECT count(*) FROM sessions`) == 64
	})
	stop()
	if err := <-done; err != nil {
		t.Error(err)
	}
	if used := database.One[int](t, b.Database, `SELECT count(DISTINCT pid) FROM sessions`); used > 8 {
		t.Errorf("16 workers used %d connections, want 3, or a few more if the pool replaced slow ones", used)
	}
}

func TestLambdaVerifiesTenantsAndSavesTheirRequests(t *testing.T) {
	t.Parallel()
	b := setupOn(t, migrated.New(t),
		"inbox: { partners: [{ name: shops, preset: gitlab-token, tenant_secrets: true, missing_id: hash }] }\n")
	if err := inbox.Migrate(t.Context(), b.Conn, b.cfg.InboxTables()); err != nil {
		t.Fatal(err)
	}
	b.Exec(t, `INSERT INTO cdc_relay.inbox_tenants VALUES ('shops', 'Zoë 1', '{token}')`)
	err := service.WorkAsLambda(t.Context(), service.Options{Config: b.cfg}, func(l *serverless.Lambda) error {
		_, err := l.Invoke(t.Context(), []byte(`{"version": "2.0", "requestContext": {"http": {"method": "POST"}},
			"rawPath": "/webhooks/shops/Zo%C3%AB%201", "headers": {"x-gitlab-token": "token"}, "body": "{}"}`))
		return err
	})
	const stored = `SELECT count(*) FROM webhook_inbox i JOIN cdc_relay.inbox_tenant_requests r
		ON r.tenant = i.headers ->> 'Cdc-Relay-Tenant-Key' WHERE accepted_at IS NOT NULL AND i::text NOT LIKE '%token%'`
	if n := database.One[int](t, b.Database, stored); n != 1 || err != nil {
		t.Errorf("%d events are stored with their tenant's request, and without its token; want 1: %v", n, err)
	}
}
