package pages

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/e2e/browser"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

const nginxConfig = `daemon off;
master_process off;
pid nginx.pid;
events {}
http {
  access_log off;
  client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; uwsgi_temp_path temp; scgi_temp_path temp;
  server { listen %s; location /relay/ { %s } }
}
`

// startNginx serves /relay/ with the given directives, and returns that address. Its host is not localhost, so the
// browser sends no Sec-Fetch-Site, as in a company's network without TLS.
func startNginx(t *testing.T, directives string) (url string) {
	t.Helper()
	dir, address := t.TempDir(), ports.Free(t)
	WriteFile(t, filepath.Join(dir, "nginx.conf"), fmt.Sprintf(nginxConfig, address, directives))
	nginx := exec.CommandContext(t.Context(), "/usr/sbin/nginx", "-p", dir, "-c", "nginx.conf", "-e", "stderr")
	nginx.Stderr = t.Output()
	if err := nginx.Start(); err != nil {
		t.Fatalf("start nginx (Debian's package nginx-light): %v", err)
	}
	t.Cleanup(func() { nginx.Wait() })
	await.For(t, "nginx", func() bool {
		code, _ := GetBody("http://" + address + "/")
		return code != 0
	})
	_, port, _ := net.SplitHostPort(address)
	return "http://" + net.JoinHostPort(browser.CompanyHost, port) + "/relay"
}

// TestAdminPageBehindNginx signs in, reads a chart, retries a dead letter and signs out, below a path. In all cases
// nginx replaces the header Host.
func TestAdminPageBehindNginx(t *testing.T) {
	long.Test(t)
	t.Parallel()
	a := SetupAdmin(t, "")
	page := browser.OpenBrowser(t, "")
	for _, directives := range []string{
		"proxy_pass %s/;",
		"proxy_pass %s/; proxy_set_header X-Forwarded-Prefix /relay;",
		"proxy_pass %s; proxy_set_header X-Forwarded-Prefix /relay; proxy_set_header Authorization 'Basic YWRhOmRvb3I=';",
	} {
		t.Log(directives)
		repaired := a.RejectUntil()
		id := a.Insert(t, "order.paid", `{"fate": "dead"}`)
		const letter = `SELECT coalesce(max(id), 0) FROM cdc_relay.dead_letters WHERE outbox_id = $1 AND state = $2`
		await.For(t, "a dead letter", func() bool { return database.One[int](t, a.Database, letter, id, "DEAD") > 0 })
		repaired.Store(true)

		page.URL = startNginx(t, fmt.Sprintf(directives, a.Site))
		page.Open("/destinations/main")
		page.Fill("input[name=token]", OperatorToken)
		page.Press("Sign in")
		await.For(t, "the chart", func() bool {
			page.Open("/destinations/main")
			return page.Evaluate(`document.querySelector(".chart-plot") !== null`) == "true"
		})
		page.Do(chromedp.Focus(".chart-plot"), chromedp.KeyEvent(kb.ArrowLeft), chromedp.WaitVisible(".chart-tip b"))
		page.Follow("Dead letters")
		page.Follow(fmt.Sprint(database.One[int](t, a.Database, letter, id, "DEAD")))
		page.Press("Retry")
		await.For(t, "the retry", func() bool { return database.One[int](t, a.Database, letter, id, "DELIVERED") > 0 })
		if path := page.Evaluate("location.pathname"); !strings.HasPrefix(path, "/relay/dead-letters") {
			t.Errorf("the retry has led to %s", path)
		}

		page.Navigate(chromedp.Click("form.who button"), "sign out")
		page.Open("/")
		if path := page.Evaluate("location.pathname"); path != "/relay/sign-in" {
			t.Errorf("after signing out, the overview leads to %s", path)
		}
	}
}

func TestProxySignsUsersIn(t *testing.T) {
	t.Parallel()
	a := SetupAdmin(t, "")
	a.ReplaceConfig(t, "admin: {", `admin: { proxy: { networks: [ 127.0.0.1/32 ], user_header: X-User, `+
		`groups_header: X-Groups, groups: { support: operate } },`)
	a.Relay.Cmd.Process.Signal(syscall.SIGHUP)
	url := startNginx(t, "proxy_pass "+a.Site+"/; proxy_set_header X-User ada; proxy_set_header X-Groups sales,support;")
	page := browser.OpenBrowser(t, url)
	await.For(t, "the reload", func() bool {
		page.Open("/destinations/main")
		return strings.Contains(page.Text(), "ada (operator)")
	})
	page.OpenDialog("pause")
	page.Press("Pause now")
	page.Follow("Audit")
	page.AwaitText("ada (proxy, 127.0.0.1)", "name verified")
	page.Screenshot("audit-verified")
}

func TestTokensAreRotatedAndRevokedWithoutARestart(t *testing.T) {
	t.Parallel()
	const first, second, bobs = "the first token of ada", "the second token of ada", "the only token of bob"
	const bob = `{ name: bob, role: operate, token: ` + bobs + ` }, `
	file := filepath.Join(t.TempDir(), "ada.token")
	WriteFile(t, file, first)
	a := SetupAdmin(t, "")
	opens := func(token string) bool {
		code, _ := a.Call(t, "GET", "/api/v1/overview", token, "")
		return code == http.StatusOK
	}
	a.ReplaceConfig(t, "admin: {", "admin: { tokens: [ "+bob+"{ name: ada, role: read, token_file: "+file+" } ],")
	a.Relay.Cmd.Process.Signal(syscall.SIGHUP)
	await.For(t, "the new tokens", func() bool { return opens(first) })
	page := browser.OpenBrowser(t, a.Site)
	page.SignIn("bob", bobs)

	WriteFile(t, file+".new", second)
	if err := os.Rename(file+".new", file); err != nil {
		t.Fatal(err)
	}
	await.For(t, "the rotation", func() bool { return !opens(first) && opens(second) })
	page.Open("/")
	page.AwaitText("bob (operator)")

	a.ReplaceConfig(t, bob, "")
	a.Relay.Cmd.Process.Signal(syscall.SIGHUP)
	await.For(t, "the revocation", func() bool { return !opens(bobs) })
	page.Open("/")
	if path := page.Evaluate("location.pathname"); path != "/sign-in" || !opens(second) {
		t.Errorf("the revoked token's browser is at %s; the other token works: %v", path, opens(second))
	}
}
