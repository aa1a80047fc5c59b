package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	webhook "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

const portalConfig = `
retry: { inline: { attempts: 1 }, schedule: [ 100ms ] }
portal:
  listen: %q
  allowed_origins: [ %q ]
  secret: the-secret-that-signs-links-in-tests
  allow_private_networks: true
  name: Shopline
  color: "#0f766e"
  logo_url: "data:image/svg+xml,<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 8 8'><rect width='8' height='8'
    rx='2' fill='teal'/><path d='M2 6L4 2L6 6z' fill='white'/></svg>"
  event_types: { order.paid: An order was paid., order.shipped: A parcel has left the warehouse. }
destinations:
  - { name: app, url: %q, secrets: [ %q ], allow_private_networks: true, match: { event_types: [ "endpoint.*" ] } }
`

const embeddingPage = `<!doctype html><meta name="viewport" content="width=device-width"><body style="margin: 0">
<script>onmessage = (event) => { document.title = event.data.type }</script>
<main><iframe src="%s" style="display: block; border: 0; width: 100%%; height: 100vh"></iframe></main>`

// portalUser has the portal open on a phone, in an iframe of another site.
type portalUser struct {
	*browser
	env *testbed
	app *receiver // of the application, which subscribes to notices
}

func openPortal(t *testing.T, beforeStart ...func(*testbed)) portalUser {
	pages := http.NewServeMux()
	site := httptest.NewServer(pages)
	t.Cleanup(site.Close)
	origin, address, app := strings.Replace(site.URL, "127.0.0.1", "localhost", 1), ports.Free(t), newReceiver(t)
	b := setupRows(t, fmt.Sprintf(portalConfig, address, origin, app.URL, secret))
	b.replaceConfig(t, "enabled: true }", "enabled: true, warn_after: 1ms }")
	for _, change := range beforeStart {
		change(b)
	}
	relay := b.start(t)
	await.For(t, "the listener", func() bool { return strings.Contains(relay.log.String(), "serving the portal") })
	code, link, stderr := b.run(t, "portal", "link", "--tenant", "acme", "--user", "ada@acme.example")
	if code != 0 {
		t.Fatalf("portal link: %s", stderr)
	}
	pages.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, embeddingPage, strings.TrimSpace(link))
	})
	u := portalUser{openBrowser(t, origin), b, app}
	u.do(chromedp.EmulateViewport(390, 844), chromedp.Navigate(site.URL))
	u.await("the browser to block the frame on another origin", `location.protocol === 'chrome-error:'`)
	u.open("/")
	return u
}

// inFrame evaluates a script in the iframe, and returns its value as JSON; "" while the frame is loading.
func (u portalUser) inFrame(script string) (value string) {
	u.do(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		tree, err := cdp.Call(ctx, t, page.GetFrameTree, cdp.Empty{})
		if err != nil || len(tree.FrameTree.ChildFrames) == 0 {
			return err
		}
		frame := page.CreateIsolatedWorldParams{FrameID: tree.FrameTree.ChildFrames[0].Frame.ID, WorldName: "test"}
		if world, err := cdp.Call(ctx, t, page.CreateIsolatedWorld, frame); err == nil {
			evaluation := runtime.EvaluateParams{Expression: script, ContextID: world.ExecutionContextID}
			if got, err := cdp.Call(ctx, t, runtime.Evaluate, evaluation); err == nil {
				value = string(got.Result.Value)
			}
		}
		return nil
	}))
	return value
}

func (u portalUser) await(what, script string) {
	u.t.Helper()
	await.For(u.t, what, func() bool { return u.inFrame(script) == "true" })
}

// tap activates buttons and links by their text or else a part of it, in the top dialog if there is one.
func (u portalUser) tap(labels ...string) {
	u.t.Helper()
	for _, label := range labels {
		u.await("the control "+label, fmt.Sprintf(`[...[...document.querySelectorAll('main, dialog[open]')].pop()
			.querySelectorAll('a, button')].filter((c) => c.textContent.includes(%q))
			.reduce((first, c) => c.textContent === %[1]q && first.textContent !== %[1]q ? c : first).click() ?? true`, label))
	}
}

// awaitText waits for a text, checks that the page fits the phone, and takes pictures.
func (u portalUser) awaitText(text, picture string) {
	u.t.Helper()
	u.await("the text "+text, fmt.Sprintf(`document.body.innerText.includes(%q)`, text))
	u.await(picture+" to fit the screen", `document.documentElement.scrollWidth <= 390`)
	u.screenshot("portal-" + picture)
	u.do(chromedp.EmulateViewport(390, 844))
}

func (u portalUser) readSecret() string {
	u.awaitText("shown only once", "secret")
	defer u.tap("Done")
	return regexp.MustCompile(`whsec_[\w+/=]+`).FindString(u.inFrame("document.body.innerText"))
}

func (u portalUser) commit(tenant string) {
	u.env.Exec(u.t, `INSERT INTO outbox_events (id, tenant, event_type, payload) VALUES (gen_random_uuid(), $1,
		'order.paid', '{"order": 12345678901234567890, "total": 12.50, "items": [{"name": "<b>Lamp</b>"}]}')`, tenant)
}

// received waits for the nth request that the endpoint accepts, and verifies it with each secret.
func (u portalUser) received(n int, secrets ...string) request {
	u.t.Helper()
	await.For(u.t, fmt.Sprint("request ", n), func() bool { return len(u.env.receiver.accepted()) == n })
	got := u.env.receiver.accepted()[n-1]
	for _, secret := range secrets {
		if verifier, err := webhook.NewWebhook(secret); err != nil || verifier.Verify([]byte(got.body), got.header) != nil {
			u.t.Errorf("request %d doesn't verify with %q", n, secret)
		}
	}
	return got
}

func TestPortalInAnIframeOnAPhone(t *testing.T) {
	long.Test(t)
	t.Parallel()
	u := openPortal(t)
	u.awaitText("No endpoints yet", "empty")
	u.tap("Add endpoint")
	u.inFrame(fmt.Sprintf(`document.querySelector('[name=url]').value = %q`, u.env.receiver.URL))
	u.inFrame(`document.querySelector('[value=some]').click(); document.querySelector('[name=type]').click()`)
	u.awaitText("An order was paid.", "add")
	u.tap("Add")
	first := u.readSecret()
	u.tap("Send test event")
	u.awaitText("signed like a real event", "choose-test")
	u.tap("Send")
	u.awaitText("HTTP 200", "test")
	u.tap("Done", "order.paidTest")
	u.awaitText("Cdc-Relay-Event-Type: order.paid", "tested")
	u.tap("‹")
	u.commit("bolt")
	u.commit("acme")
	delivered := u.received(2, first)
	u.env.awaitConfirmed(t)

	u.env.receiver.respondWith(func(w http.ResponseWriter, _ request) { http.Error(w, "<h1>Database is down</h1>", 500) })
	u.commit("acme")
	if warning := u.app.await(1)[0]; !strings.Contains(warning.body, `"type":"endpoint.failing"`) {
		t.Errorf("the application received %s", warning.body)
	}
	u.inFrame("document.body.replaceChildren(); location.reload()")
	u.awaitText("HTTP 500", "failing")
	u.awaitText("will be disabled", "failing")
	u.tap("Rotate secret", "Rotate")
	second := u.readSecret()
	u.env.awaitConfirmed(t)
	u.tap("HTTP 500")
	u.awaitText("<h1>Database is down</h1>", "delivery")
	u.env.receiver.respondWith(nil)
	u.tap("Retry")
	u.received(3, first, second)

	u.tap("‹", delivered.id())
	u.awaitText("12345678901234567890", "delivered")
	u.tap("Replay")
	if again := u.received(4, second); again.id() != delivered.id() || again.body != delivered.body {
		t.Errorf("resent %s %s, want %s %s", again.id(), again.body, delivered.id(), delivered.body)
	}
	u.tap("‹", "Pause")
	u.awaitText("This endpoint is paused", "paused")
	u.tap("Endpoints")
	u.awaitText("Add endpoint", "list")
	u.tap("/hooks", "Delete", "Delete")
	u.awaitText("No endpoints yet", "deleted")
	u.inFrame(`location.hash = 'token=altered'`)
	u.awaitText("The link is not valid.", "refused")
	await.For(t, "the parent to be notified", func() bool { return u.evaluate("document.title") == "portal.expired" })
}

func TestAdminAPIIssuesPortalLinks(t *testing.T) {
	t.Parallel()
	adminAddress, portalAddress := ports.Free(t), ports.Free(t)
	b := setupRows(t, fmt.Sprintf("admin: { listen: %q, token: %q, read_token: %q }\nportal: { listen: %q, secret: %q }\n",
		adminAddress, operatorToken, readerToken, portalAddress, secret))
	relay := b.start(t)
	await.For(t, "both listeners", func() bool { return strings.Count(relay.log.String(), "serving the ") >= 2 })
	admin, portal := &adminTestbed{url: "http://" + adminAddress}, &adminTestbed{url: "http://" + portalAddress}
	const links = "/api/v1/portal-links"
	var link struct{ Token string }
	_, body := admin.call(t, "POST", links, operatorToken, `{"tenant": "acme"}`)
	if err := json.Unmarshal([]byte(body), &link); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		listener                  *adminTestbed
		method, path, token, body string
		want                      int
	}{
		{portal, "GET", "/api/v1/portal/endpoints", link.Token, "", 200},
		{portal, "GET", "/api/v1/portal/endpoints", operatorToken, "", 401},
		{admin, "POST", links, readerToken, `{"tenant": "acme"}`, 403},
		{admin, "POST", links, operatorToken, `{"tenant": ""}`, 400},
		{admin, "POST", links, operatorToken, `{"tenant": "acme", "expires_in": "2d"}`, 400},
		{admin, "POST", links, link.Token, `{"tenant": "bolt"}`, 401},
	} {
		if code, text := c.listener.call(t, c.method, c.path, c.token, c.body); code != c.want {
			t.Errorf("%s %s %s: status %d, want %d: %s", c.method, c.path, c.body, code, c.want, text)
		}
	}
}

func TestNoticesReachOnlySubscribersOfTheTenant(t *testing.T) {
	t.Parallel()
	b := setupRows(t, "retry: { inline: { attempts: 1 }, schedule: [ 1h ] }\n")
	b.replaceConfig(t, "enabled: true }", "enabled: true, disable_after: 100ms, retry: { schedule: [ 200ms, 1s, 2d ] } }")
	b.receiver.respondWith(func(w http.ResponseWriter, r request) {
		if strings.HasSuffix(r.path, "/broken") {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	b.Exec(t, `INSERT INTO cdc_relay.destinations (name, tenant, event_types, url, secrets, settings)
		SELECT name, tenant, types::text[], $1 || '/' || name || '?t=hush-', ARRAY[$2], '{"allow_private_networks": true}'
		FROM (VALUES ('broken', 'acme', '{*,endpoint.*}'), ('sibling', 'acme', '{endpoint.*}'), ('all', 'acme', '{*}'),
			('stranger', 'bolt', '{endpoint.*}'), ('app', NULL, '{endpoint.disabled}')) d (name, tenant, types)`,
		b.receiver.URL, secret)
	b.start(t)
	b.Exec(t, `INSERT INTO outbox_events (id, tenant, event_type, payload) VALUES (gen_random_uuid(), 'acme', 'x', '{}')`)
	await.For(t, "the event and three notices", func() bool { return len(b.receiver.accepted()) >= 4 })
	got := database.One[string](t, b.Database, `SELECT string_agg(destination || ' ' || event_type, ', '
		ORDER BY commit_lsn, destination) FROM cdc_relay.dead_letters WHERE event_type <> 'x'`)
	if want := "sibling endpoint.failing, app endpoint.disabled, sibling endpoint.disabled"; got != want {
		t.Errorf("notices are %s, want %s", got, want)
	}
	if slices.ContainsFunc(b.receiver.accepted(), func(r request) bool { return strings.Contains(r.body, "hush-") }) {
		t.Error("a notice has the secret of the URL")
	}
}

func TestG9CredentialsOfRowsAreSealedAndHidden(t *testing.T) {
	t.Parallel()
	b := setupRows(t, "")
	b.replaceConfig(t, "enabled: true }", "enabled: true, encryption_key: MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE= }")
	file := t.TempDir() + "/secret"
	if err := os.WriteFile(file, []byte(secret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	b.start(t)
	b.mustRun(t, "destination", "add", "a", "--url", b.receiver.URL, "--secret-file", file)
	b.Exec(t, `UPDATE cdc_relay.destinations SET url = replace(url, '//', '//u:hush-@') || '?t=hush-',
		settings = '{"allow_private_networks": true, "headers": {"X-Word": "hush-"}}'`)
	await.For(t, "the row to be sealed", func() bool {
		return database.One[bool](t, b.Database, `SELECT strpos(d::text, 'hush-') = 0 FROM cdc_relay.destinations d`)
	})
	for _, action := range []string{"show", "test"} {
		code, out, stderr := b.run(t, "destination", action, "a")
		if code != 0 || strings.Contains(out, "hush-") || strings.Contains(out, "sealed:") {
			t.Errorf("destination %s: exit code %d: %s%s", action, code, out, stderr)
		}
	}
	header := b.receiver.await(1)[0].header
	if header.Get("X-Word") != "hush-" || header.Get("Authorization") != "Basic dTpodXNoLQ==" {
		t.Errorf("the request lacks credentials: %v", header)
	}
	if bad := b.receiver.badSignatures(); len(bad) > 0 {
		t.Errorf("the secret of the file doesn't sign: %v", bad)
	}
}
