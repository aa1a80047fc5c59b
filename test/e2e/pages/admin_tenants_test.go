package pages

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/e2e/browser"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

func TestG8AdminFindsTheTenantWithAWrongSecret(t *testing.T) {
	long.Test(t)
	t.Parallel()
	a := SetupAdmin(t, fmt.Sprintf(`
inbox:
  listen: %[1]q
  public_url: http://%[1]s
  partners: [ { name: shops, preset: woocommerce, tenant_secrets: true } ]
`, ports.Free(t)))
	a.Exec(t, `INSERT INTO cdc_relay.inbox_tenants SELECT 'shops', 'shop-' || n, '{x}' FROM generate_series(1, 10000) n`)
	const odd = `a <i>&"b`
	_, out, errs := a.Run(t, "inbox", "tenant", "add", "shops", odd)
	added := regexp.MustCompile(`URL: (\S+)\n.*once: (\S+)`).FindStringSubmatch(out)
	if added == nil {
		t.Fatalf("add printed no URL and secret:\n%s%s", out, errs)
	}
	post := func(address string, want int) {
		const body = `{"id": 17}`
		mac := hmac.New(sha256.New, []byte(added[2]))
		mac.Write([]byte(body))
		request, err := http.NewRequest(http.MethodPost, address, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("X-Wc-Webhook-Signature", base64.StdEncoding.EncodeToString(mac.Sum(nil)))
		request.Header.Set("X-Wc-Webhook-Topic", "order.created")
		if status, text, _ := Post(request); status != want {
			t.Fatalf("%s: %d %q, want %d", address, status, text, want)
		}
	}
	post(added[1], http.StatusOK)
	post(added[1][:strings.LastIndex(added[1], "/")]+"/shop-9000", http.StatusUnauthorized)
	a.AwaitTrue(t, `SELECT count(*) = 2 FROM cdc_relay.inbox_tenant_requests`)

	b := browser.OpenBrowser(t, a.Site)
	b.Open("/inbox")
	b.SignIn("grace", ReaderToken)
	b.Follow("Tenants")
	b.AwaitText(odd, "accepted", "shop-1000")
	b.Screenshot("inbox-tenants")
	b.Follow("More →")
	if strings.Contains(b.Text(), odd) {
		t.Error("the second page repeats the first")
	}
	b.Follow("Last request refused")
	if text := b.Text(); !strings.Contains(text, "shop-9000") || strings.Contains(text, "shop-1") {
		t.Errorf("want only the refused tenant:\n%s", text)
	}
	b.Screenshot("inbox-tenants-refused")
	b.Open("/inbox/tenants")
	b.Navigate(chromedp.Click("tbody tr:first-child a"), "the tenant's events")
	b.AwaitText("order.created", odd)
}
