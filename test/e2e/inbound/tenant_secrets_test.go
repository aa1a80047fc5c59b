package inbound

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	webhook "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/migrated"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// secretNumber returns a secret of Standard Webhooks.
func secretNumber(n int) string { return fmt.Sprintf("whsec_c2hvcHNlY3JldCBu%08d", n) }

// postAsTenant returns the status of a webhook that the reference library has signed.
func postAsTenant(t *testing.T, address, tenant, secret, id string) int {
	t.Helper()
	const body = `{"order": 17}`
	signer, err := webhook.NewWebhook(secret)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	signature, _ := signer.Sign(id, now, []byte(body)) // It can't fail.
	request, err := http.NewRequest(http.MethodPost, "http://"+address+"/webhooks/shops/"+tenant, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header = http.Header{
		"Webhook-Id": {id}, "Webhook-Timestamp": {fmt.Sprint(now.Unix())}, "Webhook-Signature": {signature},
	}
	status, _, _ := Post(request)
	return status
}

func TestG9TenantsWorkAtOnceInEachProcessBehindAPooler(t *testing.T) {
	t.Parallel()
	b := &InboxTestbed{Testbed: &Testbed{Database: migrated.New(t), Receiver: NewReceiver(t)}, Address: ports.Free(t)}
	admin := ports.Free(t)
	b.ConfigureAs(t, fmt.Sprintf("url: %q, replication_url: %q", b.Pooled(t), b.URL), fmt.Sprintf(`
destinations_table: { encryption_key: AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA= }
inbox:
  listen: %q
  partners:
    - name: shops
      preset: standard
      tenant_secrets: true
      entity_key: [ "json:order" ]
      handler: { url: %q, secrets: [ %s ] }
`, b.Address, b.Receiver.URL, Secret))
	b.MustRun(t, "init")
	second := b.SecondInstance(t)
	b.AddConfig(t, fmt.Sprintf("admin: { listen: %q }\n", admin))
	relays := []*Relay{b.StartInbox(t), second.StartInbox(t)}
	events := 0
	wantEach := func(want int, tenant, secret string) {
		t.Helper()
		for _, address := range []string{b.Address, second.Address} {
			if got := postAsTenant(t, address, tenant, secret, fmt.Sprint(events)); got != want {
				t.Errorf("event %d of %s gets %d, want %d", events, tenant, got, want)
			}
			events++
		}
	}
	for n := range 3 {
		tenant := fmt.Sprint("shop", n)
		wantEach(http.StatusUnauthorized, tenant, secretNumber(n))
		b.Exec(t, `INSERT INTO cdc_relay.inbox_tenants (partner, tenant, secrets) VALUES ('shops', $1, ARRAY[$2])`,
			tenant, secretNumber(n))
		wantEach(http.StatusOK, tenant, secretNumber(n))
		b.Exec(t, `UPDATE cdc_relay.inbox_tenants SET secrets = $2::text || secrets WHERE tenant = $1`,
			tenant, secretNumber(100+n))
		wantEach(http.StatusOK, tenant, secretNumber(100+n))
		wantEach(http.StatusOK, tenant, secretNumber(n))
	}
	b.Receiver.Await(18)
	b.AwaitTrue(t, `SELECT NOT bool_or(t::text LIKE '%whsec%') FROM cdc_relay.inbox_tenants t`)
	wantEach(http.StatusOK, "shop0", secretNumber(0))

	b.Exec(t, `UPDATE cdc_relay.inbox_tenants SET secrets = secrets[1:1] WHERE tenant = 'shop0'`)
	removed := time.Now()
	for _, address := range []string{b.Address, second.Address} {
		await.For(t, "the old secret to stop", func() bool {
			since, status := time.Since(removed), postAsTenant(t, address, "shop0", secretNumber(0), "repeated")
			if status == http.StatusOK && since > 3*time.Second {
				t.Fatalf("the removed secret still works after %s", since)
			}
			return status == http.StatusUnauthorized
		})
	}
	wantEach(http.StatusUnauthorized, "shop0", secretNumber(1))
	b.AwaitTrue(t, `SELECT count(*) = 3 AND bool_and((refused_at > accepted_at) = (tenant = 'shop0')) IS TRUE
		FROM cdc_relay.inbox_tenant_requests`)
	b.AwaitTrue(t, `SELECT bool_and(status = 'PROCESSED') FROM webhook_inbox`)
	status := b.MustRun(t, "status", "--output", "json")
	_, metrics := GetBody("http://" + admin + "/metrics")
	if strings.Contains(metrics, "shop0") || strings.Contains(status, `"refused"`) {
		t.Errorf("the metrics name a tenant, or status blames the partner:\n%s", status)
	}
	stored := database.One[string](t, b.Database, `SELECT string_agg(i::text, ' ') FROM webhook_inbox i`)
	if strings.Contains(status+metrics+stored+relays[0].Log.String()+relays[1].Log.String(), "c2hvcHNl") {
		t.Error("an output has a tenant's secret")
	}
}

func TestG9RelaysRoleGetsTheTenantsAndAnEmitterDoesNot(t *testing.T) {
	t.Parallel()
	b := &InboxTestbed{Testbed: SetupEmpty(t, ""), Address: ports.Free(t)}
	rest := fmt.Sprintf("inbox: { listen: %q, partners: [ { name: shops, preset: standard, tenant_secrets: true } ] }\n",
		b.Address)
	b.Configure(t, rest)
	role := b.AsRole(t, rest)
	b.Exec(t, `INSERT INTO cdc_relay.inbox_tenants VALUES ('shops', 'acme', ARRAY[$1])`, secretNumber(1))
	b.StartInbox(t)
	if got := postAsTenant(t, b.Address, "acme", secretNumber(1), "1"); got != http.StatusOK {
		t.Errorf("the tenant gets %d", got)
	}
	b.AwaitTrue(t, `SELECT count(*) = 1 FROM cdc_relay.inbox_tenant_requests`)
	b.AwaitTrue(t, `SELECT NOT has_table_privilege('public', 'cdc_relay.inbox_tenants', 'SELECT')`)
	b.Exec(t, `REVOKE SELECT ON cdc_relay.inbox_tenants FROM `+role)
	if got := postAsTenant(t, b.Address, "new", secretNumber(2), "1"); got != http.StatusServiceUnavailable {
		t.Errorf("with an unreadable table, a tenant gets %d, want 503", got)
	}
}
