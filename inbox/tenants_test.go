package inbox

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/database"
)

// shopSecrets has the secrets of tenants, separated by spaces, as a cache and as its table have them.
type shopSecrets struct {
	cached, current map[string]string
	err             error
}

func shopsWith(secrets map[string]string) *shopSecrets {
	return &shopSecrets{cached: secrets, current: secrets}
}

func (s *shopSecrets) Secrets(_ context.Context, _, tenant string) ([]string, error) {
	return strings.Fields(s.cached[tenant]), nil
}

func (s *shopSecrets) CurrentSecrets(_ context.Context, _, tenant string) ([]string, error) {
	return strings.Fields(s.current[tenant]), s.err
}

// asShop sends an event of WooCommerce, whose header with the source is not signed.
func (d *fixture) asShop(path, secret, source, body string) *httptest.ResponseRecorder {
	return d.ask("POST", "/webhooks/"+path, body, "X-WC-Webhook-Source", source, "X-WC-Webhook-Delivery-ID", "7",
		"X-WC-Webhook-Signature", base64.StdEncoding.EncodeToString(sum256(secret, body)), TenantHeader, source)
}

func wooWith(tenants TenantSecrets) Partner {
	return Partner{
		Name: "woo", Preset: "woocommerce", TenantSecrets: tenants,
		EventID: []string{"json:id"}, EntityKey: []string{"json:order"},
	}
}

const selectKeys = `SELECT coalesce(string_agg(concat_ws(' ', headers ->> '` + TenantHeader + `', partner_event_id,
	entity_key, nullif(duplicate_count, 0), flagged), ', ' ORDER BY seq), '') FROM webhook_inbox`

func TestG9TenantIsTheOneWhoseSecretVerifies(t *testing.T) {
	t.Parallel()
	d := newFixture(t, wooWith(shopsWith(map[string]string{"a": "secret-a", "b": "secret-b", "Zoë 1%": "secret-z"})))
	const body = `{"id": 1001, "order": 17}`
	wrong := d.asShop("woo/b", "secret-a", "b", body)
	wants(t, wrong, 401, "")
	for _, tenant := range []string{"nobody", "a%20", "A", "a/b", "a%2Fb", "%00", "%ff", strings.Repeat("a", 300)} {
		wants(t, d.asShop("woo/"+tenant, "secret-a", "a", body), 401, strings.TrimSpace(wrong.Body.String()))
	}
	wants(t, d.asShop("woo/nobody", "", "a", body), 401, "")
	wants(t, d.asShop("woo", "secret-a", "a", body), 404, "")
	wantRow(t, d.Database, selectKeys, "")

	wants(t, d.asShop("woo/a", "secret-a", "b", body), 200, "")
	wants(t, d.asShop("woo/b/", "secret-b", "b", body), 200, "")
	wants(t, d.asShop("woo/b", "secret-b", "b", body), 200, "")
	wants(t, d.asShop("woo/"+url.PathEscape("Zoë 1%"), "secret-z", "b", body), 200, "")
	wantRow(t, d.Database, selectKeys, "a a/1001 a/17, b b/1001 b/17 1, Zoë 1% Zoë 1%25/1001 Zoë 1%25/17")
}

func TestG9TenantTakesNoIDOrEntityOfAnother(t *testing.T) {
	t.Parallel()
	tenants := shopsWith(map[string]string{"a": "secret-a", "b": "secret-b"})
	d := newFixture(t, wooWith(tenants))
	long := strings.Repeat("7", 3000)
	for _, key := range []string{"1", "b/1", "../b/1", long, "sha256:" + digest([]byte("b/"+long))} {
		wants(t, d.asShop("woo/a", "secret-a", "b", fmt.Sprintf(`{"id": %q, "order": %[1]q}`, key)), 200, "")
	}
	for _, key := range []string{"1", long} {
		wants(t, d.asShop("woo/b", "secret-b", "b", fmt.Sprintf(`{"id": %q, "order": %[1]q}`, key)), 200, "")
	}
	wantRow(t, d.Database, `SELECT concat_ws(' ', count(*), count(DISTINCT entity_key), count(flagged))
		FROM webhook_inbox`, "7 7 0")
}

func TestG6TenantUsesUpOnlyItsOwnRateLimit(t *testing.T) {
	t.Parallel()
	p := wooWith(shopsWith(map[string]string{"a": "secret-a", "b": "secret-b"}))
	p.RateLimit = 0.001
	d := newFixture(t, p)
	wants(t, d.asShop("woo/a", "secret-a", "", `{"id": 1}`), 200, "")
	wants(t, d.asShop("woo/a", "secret-a", "", `{"id": 2}`), 429, "")
	wants(t, d.asShop("woo/b", "secret-b", "", `{"id": 1}`), 200, "")
}

func TestTenantsNewSecretWorksBeforeTheCacheHasIt(t *testing.T) {
	t.Parallel()
	tenants := &shopSecrets{
		cached: map[string]string{"old": "first"}, current: map[string]string{"old": "second first", "new": "own"},
	}
	d := newFixture(t, wooWith(tenants))
	var reports []string
	d.receiver.o.Signed = func(_ string, verified bool) { reports = append(reports, fmt.Sprint("signed ", verified)) }
	d.receiver.o.Posted = func(_ string, status int, _ bool) { reports = append(reports, fmt.Sprint(status)) }
	d.receiver.o.TenantPosted = func(_, tenant string, ok bool) { reports = append(reports, fmt.Sprint(tenant, " ", ok)) }
	wants(t, d.asShop("woo/new", "own", "", `{"id": 1}`), 200, "")
	wants(t, d.asShop("woo/old", "second", "", `{"id": 1}`), 200, "")
	wants(t, d.asShop("woo/old", "wrong", "", `{"id": 2}`), 401, "")
	wants(t, d.asShop("woo/nobody", "wrong", "", `{"id": 2}`), 401, "")
	tenants.err = errors.New("the table is unreadable")
	wants(t, d.asShop("woo/old", "first", "", `{"id": 2}`), 200, "")
	wants(t, d.asShop("woo/new", "own", "", `{"id": 2}`), 503, "")
	const want = "new true, 200, old true, 200, old false, old true, 200, 503"
	if got := strings.Join(reports, ", "); got != want {
		t.Errorf("the receiver reports %s\nwant %s", got, want)
	}
}

func TestHandshakesOfTenants(t *testing.T) {
	t.Parallel()
	tenants := shopsWith(map[string]string{"a": "secret-a"})
	d := newFixture(t, wooWith(tenants), Partner{Name: "asana", Preset: "asana", TenantSecrets: tenants},
		Partner{Name: "zoom", Preset: "zoom", TenantSecrets: tenants},
		Partner{Name: "square", Preset: "square", TenantSecrets: tenants})
	// These come before the application can have inserted the tenant's row.
	wants(t, d.ask("POST", "/webhooks/woo/new", "webhook_id=3"), 200, "")
	if r := d.ask("POST", "/webhooks/asana/new", "", "X-Hook-Secret", "s"); r.Header().Get("X-Hook-Secret") != "s" {
		t.Errorf("Asana's handshake gets %d %v", r.Code, r.Header())
	}
	const validation = `{"event":"endpoint.url_validation","payload":{"plainToken":"p"}}`
	signed := []string{
		"X-Zm-Request-Timestamp", "1700000000",
		"X-Zm-Signature", fmt.Sprintf("v0=%x", sum256("secret-a", "v0:1700000000:"+validation)),
	}
	wants(t, d.ask("POST", "/webhooks/zoom/a", validation, signed...), 200,
		fmt.Sprintf(`{"encryptedToken":"%x","plainToken":"p"}`, sum256("secret-a", "p")))
	wants(t, d.ask("POST", "/webhooks/zoom/b", validation, signed...), 401, "")

	const body = `{"event_id": "1"}`
	withURL := base64.StdEncoding.EncodeToString(sum256("secret-a", publicURL+"/webhooks/square/a"+body))
	wants(t, d.ask("POST", "/webhooks/square/a", body, "X-Square-Hmacsha256-Signature", withURL), 200, "")
	wantRow(t, d.Database, selectKeys, "a a/1")
}

func TestEachPresetVerifiesByATenantsSecretOrIsRefused(t *testing.T) {
	t.Parallel()
	for _, v := range vectors(t) {
		secrets := []string{"a secret that not every scheme can read", v.Secret}
		p := v.partner()
		p.TenantSecrets = listedSecrets(secrets)
		built, err := p.build(v.options())
		if isRefused := slices.Contains([]string{"aws-sns", "paypal", "plaid"}, v.Preset); (err != nil) != isRefused {
			t.Errorf("%s: the error is %v", v.Preset, err)
		}
		if err != nil {
			continue
		}
		if _, err := built.verifyTenant(t.Context(), "a", v.received()); err != nil {
			t.Errorf("%s: %v", v.Preset, err)
		}
		for _, others := range [][]string{secrets[:1], {p.anySecret()}, {""}} {
			built.TenantSecrets = listedSecrets(others)
			if _, err := built.verifyTenant(t.Context(), "a", v.received()); err == nil {
				t.Errorf("%s: the request verifies with %q", v.Preset, others)
			}
		}
	}
}

// listedSecrets are those of every tenant.
type listedSecrets []string

func (l listedSecrets) Secrets(context.Context, string, string) ([]string, error) { return l, nil }

func (l listedSecrets) CurrentSecrets(context.Context, string, string) ([]string, error) {
	return l, nil
}

func TestTenantSecretsExcludeOtherWaysToKnowTheSender(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*Partner){
		"remove secrets":    func(p *Partner) { p.Secrets = []string{"shared"} },
		"remove verify":     func(p *Partner) { p.Verify = "none" },
		"remove tenant_key": func(p *Partner) { p.TenantKey = []string{"json:shop"} },
	} {
		p := wooWith(listedSecrets{})
		change(&p)
		if _, err := NewReceiver(Options{Partners: []Partner{p}}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want an error that says %q", err, want)
		}
	}
}

func TestOriginalIsSignedWithItsTenantsSecret(t *testing.T) {
	t.Parallel()
	tenants := &shopSecrets{
		cached: map[string]string{"a": "old", "b": "other"}, current: map[string]string{"a": "new old"},
	}
	p := wooWith(tenants)
	d := newFixture(t, p)
	const body = `{"id": 1}`
	wants(t, d.asShop("woo/a", "new", "b", body), 200, "")
	o := HTTPHandlerOptions{Original: true, Partners: []Partner{p}}
	got := d.forward(t, o).Header
	if got.Get("X-WC-Webhook-Signature") != base64.StdEncoding.EncodeToString(sum256("new", body)) ||
		got.Get(TenantHeader) != "a" {
		t.Errorf("the handler should get tenant a, and a signature with the new secret: %v", got)
	}
	delete(tenants.current, "a")
	if got := d.forward(t, o).Header; got != nil {
		t.Errorf("the event of a removed tenant was sent with %v", got)
	}
	wantRow(t, d.Database, `SELECT status FROM webhook_inbox`, "QUARANTINED")
}

func TestG1ShopsThatShareASecretLoseNoEventWithTheSameID(t *testing.T) {
	t.Parallel()
	d := newFixture(t, Partner{Name: "woo", Preset: "woocommerce", Secrets: []string{"s"}, EventID: []string{"json:id"}})
	send := func(shop string, id, total int) {
		t.Helper()
		wants(t, d.asShop("woo", "s", shop, fmt.Sprintf(`{"id": %d, "total": %d}`, id, total)), 200, "")
	}
	send("a", 1001, 1)
	send("b", 1001, 2)
	send("b", 1001, 2)
	send("https://c/", 1001, 3)
	send("d", 1001, 1) // Whoever has captured a's request can change the header.
	wantRow(t, d.Database, selectKeys, "a 1001 1, b b/1001 1, https://c/ https:%2F%2Fc%2F/1001")

	d.Exec(t, `DELETE FROM webhook_inbox`)
	send("a", 1, 1)
	send("a", 1, 2) // A repeat can differ from the first request.
	send("", 1, 3)
	send("", 2, 1)
	send("b", 2, 2)
	if got := d.ids(t); got != "1 2" {
		t.Errorf("without two known tenants, the stored ids are %q", got)
	}

	first := database.One[string](t, d.Database, `SELECT id::text FROM webhook_inbox WHERE partner_event_id = '1'`)
	if err := NewManager(d.receiver.o.Database, testTables).Erase(t.Context(), []string{first}); err != nil {
		t.Fatal(err)
	}
	send("a", 1, 4)
	send("b", 1, 5)
	if got := d.ids(t); got != "1 2 b/1" {
		t.Errorf("after the erasure of a's event, the stored ids are %q", got)
	}
}

func TestG1BatchLosesNoItemOfAnotherTenant(t *testing.T) {
	t.Parallel()
	d := newFixture(t, Partner{
		Name: "p", Preset: "generic", Verify: "none", Split: "@this", EventID: []string{"json:id"},
		TenantKey: []string{"json:shop"},
	})
	const batch = `[{"id": 1, "shop": "a"}, {"id": 1, "shop": "b"}, {"id": 2, "shop": "b"}, {"id": 1, "shop": "c"}]`
	for range 2 {
		wants(t, d.ask("POST", "/webhooks/p", batch), 200, "")
	}
	wantRow(t, d.Database, selectKeys, "a 1 1, b 2 1, b b/1 1, c c/1 1")
}
