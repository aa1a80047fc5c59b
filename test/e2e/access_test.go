package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// call sends a request to the admin listener.
func (a *adminTestbed) call(t *testing.T, method, path, token, body string, headers ...string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, a.url+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	if strings.HasPrefix(body, "{") {
		r.Header.Set("Content-Type", "application/json")
	}
	for i := 0; i+1 < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	client := &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	response, err := client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	apiDocument(t).Check(t, response, string(text))
	return response.StatusCode, string(text)
}

// TestG9AdminRejectsUnauthorizedRequests checks every page and action of the admin listener without a token, with
// a wrong one, with the read-only one, from another site, and with a forged form.
func TestG9AdminRejectsUnauthorizedRequests(t *testing.T) {
	t.Parallel()
	a := setupAdmin(t, "")
	paths := []string{
		"/", "/dead-letters", "/metrics", "/api/v1/overview", "/api/v1/openapi.json", "/debug/pprof/", "/audit", "/nowhere",
	}
	for _, path := range paths {
		for _, token := range []string{"", "a guess", operatorToken + "x", " "} {
			code, body := a.call(t, "GET", path, token, "")
			if code != http.StatusUnauthorized && code != http.StatusSeeOther || strings.Contains(body, "slot") {
				t.Errorf("%s with token %q: %d", path, token, code)
			}
		}
		if code, _ := a.call(t, "GET", path, operatorToken, ""); code != http.StatusOK && path != "/nowhere" {
			t.Errorf("%s with the operator's token: %d", path, code)
		}
	}
	for _, path := range []string{"/healthz", "/readyz"} {
		if code, _ := a.call(t, "GET", path, "", ""); code != http.StatusOK {
			t.Errorf("%s: %d", path, code)
		}
	}
	basic := []string{"Authorization", "Basic " + "YWRhOnRoZSBvcGVyYXRvcidzIHRva2Vu"} // ada and the operator's token
	if code, _ := a.call(t, "GET", "/api/v1/overview", "", "", basic...); code != http.StatusOK {
		t.Errorf("basic auth: %d", code)
	}

	actions := map[string]string{
		"/api/v1/destinations/main/pause": `{"reason": "test"}`, "/api/v1/dead-letters/replay": `{"all": true}`,
		"/api/v1/checkpoints": `{"name": "x"}`, "/api/v1/replays": `{"since": "2026-01-01T00:00:00Z"}`,
	}
	for path, body := range actions {
		if code, _ := a.call(t, "POST", path, readerToken, body); code != http.StatusForbidden {
			t.Errorf("%s with the read-only token: %d", path, code)
		}
		if code, _ := a.call(t, "POST", path, operatorToken, body,
			"Origin", "https://evil.example", "Sec-Fetch-Site", "cross-site"); code != http.StatusForbidden {
			t.Errorf("%s from another site: %d", path, code)
		}
		if code, _ := a.call(t, "POST", path, operatorToken, "all=true"); code != http.StatusBadRequest {
			t.Errorf("%s with a form's body: %d", path, code)
		}
	}
	if code, _ := a.call(t, "GET", "/debug/pprof/", readerToken, ""); code != http.StatusForbidden {
		t.Errorf("pprof with the read-only token: %d", code)
	}
	if code, _ := a.call(t, "POST", "/destinations/act", operatorToken, "name=main&action=pause",
		"Content-Type", "application/x-www-form-urlencoded"); code != http.StatusForbidden {
		t.Errorf("a forged form: %d", code)
	}
	const changes = `SELECT (SELECT count(*) FROM cdc_relay.paused_destinations) + (SELECT count(*) FROM cdc_relay.audit)`
	if n := database.One[int](t, a.Database, changes); n != 0 {
		t.Errorf("rejected actions left %d rows", n)
	}

	a.checkBrowserAccess(t)
	if logged := a.relay.log.String(); strings.Contains(logged, operatorToken) || strings.Contains(logged, readerToken) {
		t.Error("a token is in the log")
	}
}

// checkBrowserAccess expects no buttons for a read-only user, and no effect from a forged form.
func (a *adminTestbed) checkBrowserAccess(t *testing.T) {
	t.Helper()
	b := openBrowser(t, a.url)
	b.signIn("bob", readerToken)
	b.open("/destinations/main")
	b.awaitText("read-only", "main")
	if b.evaluate("document.querySelectorAll('main form[method=post]').length") != "0" {
		t.Error("a read-only user is shown the buttons")
	}
	b.signIn("ada", operatorToken)
	b.open("/destinations/main")
	b.openDialog("pause")
	b.evaluate(`(() => {
		document.querySelector('form[action$="/destinations/act"] input[name=form_token]').value = 'forged';
		return true
	})()`)
	b.press("Pause now")
	b.awaitText("This form did not come from this page")
	if n := database.One[int](t, a.Database, `SELECT count(*) FROM cdc_relay.paused_destinations`); n != 0 {
		t.Error("a forged form has paused the destination")
	}
}

// TestAdminAPIServesItsDocument requests every path and method of the OpenAPI document.
func TestAdminAPIServesItsDocument(t *testing.T) {
	t.Parallel()
	a := setupAdmin(t, "")
	var document struct {
		Paths map[string]map[string]json.RawMessage `json:"paths"`
	}
	_, text := a.call(t, "GET", "/api/v1/openapi.json", readerToken, "")
	if err := json.Unmarshal([]byte(text), &document); err != nil || len(document.Paths) < 15 {
		t.Fatalf("%v, %d paths", err, len(document.Paths))
	}
	for path, methods := range document.Paths {
		for method := range methods {
			path := strings.NewReplacer("{id}", "1", "{name}", "nobody").Replace(path)
			code, body := a.call(t, strings.ToUpper(method), path, operatorToken, `{`)
			if code == http.StatusNotFound && strings.Contains(body, "no such resource") || code == http.StatusMethodNotAllowed {
				t.Errorf("%s %s is documented but not served: %d %s", method, path, code, body)
			}
		}
	}
}

// TestAdminAPIActions finds, shows and replays a dead letter through the API, and expects errors for invalid
// requests, and an audit log with the author of each action.
func TestAdminAPIActions(t *testing.T) {
	t.Parallel()
	a := setupAdmin(t, "")
	gone := newToggle(1)
	a.receiver.respondWith(func(w http.ResponseWriter, _ request) {
		if gone.load() > 0 {
			w.WriteHeader(http.StatusGone)
		}
	})
	id := a.insert(t, "order.paid", `{"secret": "top secret", "open": 1}`)
	await.For(t, "a dead letter", func() bool {
		_, text := a.call(t, "GET", "/api/v1/dead-letters?state=DEAD", readerToken, "")
		return strings.Contains(text, id)
	})
	letter := database.One[string](t, a.Database, `SELECT id::text FROM cdc_relay.dead_letters`)
	if _, text := a.call(t, "GET", "/api/v1/dead-letters/"+letter, readerToken, ""); !strings.Contains(text, "redacted") ||
		strings.Contains(text, "top secret") || !strings.Contains(text, `"status": 410`) {
		t.Errorf("the letter: %s", text)
	}
	if code, _ := a.call(t, "POST", "/api/v1/dead-letters/replay", operatorToken, `{}`); code != http.StatusBadRequest {
		t.Errorf("replay without a filter: %d", code)
	}
	gone.store(0)
	filter := fmt.Sprintf(`{"filter": {"ids": [%s]}}`, letter)
	if code, text := a.call(t, "POST", "/api/v1/dead-letters/replay", operatorToken, filter); code != http.StatusOK ||
		!strings.Contains(text, `"handed_on": 1`) {
		t.Errorf("replay: %d %s", code, text)
	}
	await.For(t, "the event's delivery to be shown", func() bool {
		_, text := a.call(t, "GET", "/api/v1/events/"+id, readerToken, "")
		return strings.Contains(text, `"status_code": 200`) && strings.Contains(text, `"in_outbox": true`)
	})
	for path, want := range map[string]int{
		"/api/v1/events/" + url.PathEscape("no such"): 404,
		"/api/v1/dead-letters/77":                     404,
		"/api/v1/dead-letters?state=odd":              400,
		"/api/v1/dead-letters?limit=0":                400,
		"/api/v1/replays/none":                        404,
		"/api/v1/inbox":                               404,
		"/api/v1/nothing":                             404,
	} {
		if code, text := a.call(t, "GET", path, operatorToken, ""); code != want || !strings.Contains(text, `"error"`) {
			t.Errorf("%s: %d %s, want %d", path, code, text, want)
		}
	}
	const future = `{"from_lsn": "FFFF/0"}`
	if code, text := a.call(t, "POST", "/api/v1/replays", operatorToken, future); code != http.StatusBadRequest ||
		!strings.Contains(text, "in the future") {
		t.Errorf("replay from the future: %d %s", code, text)
	}
	firstLSN := database.One[string](t, a.Database, `SELECT min(commit_lsn)::text FROM cdc_relay.deliveries`)
	dryRun := fmt.Sprintf(`{"from_lsn": %q, "dry_run": true}`, firstLSN)
	if code, text := a.call(t, "POST", "/api/v1/replays", operatorToken, dryRun); code != http.StatusOK ||
		!strings.Contains(text, `"total": 1`) {
		t.Errorf("dry run: %d %s", code, text)
	}
	if code, _ := a.call(t, "POST", "/api/v1/destinations/nobody/pause",
		operatorToken, `{}`); code != http.StatusNotFound {
		t.Errorf("an unknown destination: %d", code)
	}
	a.checkPauseIsShown(t)
	_, audit := a.call(t, "GET", "/api/v1/audit", readerToken, "")
	if !strings.Contains(audit, "bearer (admin, 127.0.0.1)") || !strings.Contains(audit, "cli ") {
		t.Errorf("the audit log: %s", audit)
	}
}

// checkPauseIsShown pauses a destination from the command line, and expects it in the overview and in status.
func (a *adminTestbed) checkPauseIsShown(t *testing.T) {
	t.Helper()
	a.mustRun(t, "destination", "pause", "main", "--reason", "by hand")
	await.For(t, "the overview to show the relay and the pause", func() bool {
		_, text := a.call(t, "GET", "/api/v1/overview", readerToken, "")
		return strings.Contains(text, "by hand") && strings.Contains(text, `"state": "streaming"`) &&
			strings.Contains(text, `"circuit": "closed"`)
	})
	_, status, _ := a.run(t, "status")
	for _, want := range []string{"instance     streaming on", "paused since", "by hand"} {
		if !strings.Contains(status, want) {
			t.Errorf("status doesn't say %q:\n%s", want, status)
		}
	}
}

// TestHostilePayloadsAreShownSafely shows payloads with scripts, right-to-left text, five megabytes and invalid
// UTF-8 on the admin pages.
func TestHostilePayloadsAreShownSafely(t *testing.T) {
	t.Parallel()
	a := setupAdmin(t, "")
	a.receiver.respondWith(func(w http.ResponseWriter, _ request) {
		w.WriteHeader(http.StatusGone)
		_, _ = w.Write([]byte("\xff\xfe\x00<img src=x onerror=\"document.title='harmed'\">\u202e"))
	})
	script := `</pre><script>document.title='harmed'</script>`
	a.insert(t, script, fmt.Sprintf(`{"html": %q, "rtl": "\u202e\u0645\u0631\u062d\u0628\u0627"}`, script))
	a.insert(t, "large", fmt.Sprintf(`{"text": %q, "list": [%s1]}`,
		strings.Repeat("x", 2<<20), strings.Repeat("12345678,", 360_000)))
	await.For(t, "two dead letters", func() bool {
		return database.One[int](t, a.Database, `SELECT count(*) FROM cdc_relay.dead_letters WHERE state = 'DEAD'`) == 2
	})
	b := openBrowser(t, a.url)
	b.signIn("ada", operatorToken)
	harmless := func(page string) {
		if title := take(b, chromedp.Title()); title == "harmed" || !strings.HasSuffix(title, "cdc-relay") {
			t.Errorf("%s: the title is %q", page, title)
		}
		if n := b.evaluate("document.querySelectorAll('main script, main img').length"); n != "0" {
			t.Errorf("%s: %s foreign elements", page, n)
		}
	}
	b.open("/dead-letters")
	b.awaitText(script)
	harmless("the list")
	for _, id := range []string{"1", "2"} {
		b.open("/dead-letters/" + id)
		b.awaitText("410", "<img src=x onerror=")
		harmless("letter " + id)
	}
	b.awaitText("MB", "Only the beginning is shown")
	if size := b.evaluate("document.documentElement.outerHTML.length > 3e6"); size != "false" {
		t.Error("the page of a large payload is as large as the payload")
	}
	code, whole := a.call(t, "GET", "/dead-letters/2/payload", operatorToken, "")
	if code != http.StatusOK || len(whole) < 5<<20 {
		t.Errorf("the full payload: %d, %d bytes", code, len(whole))
	}
}

// TestAdminHandlesManyDeadLetters requires that every page and filter works with 100,000 dead letters, and that
// one filter's letters can be discarded.
func TestAdminHandlesManyDeadLetters(t *testing.T) {
	long.Test(t)
	t.Parallel()
	a := setupAdmin(t, "")
	// The pages don't need these triggers, which would take most of the test's time.
	a.Exec(t, `ALTER TABLE cdc_relay.dead_letters DISABLE TRIGGER note_settled, DISABLE TRIGGER notify_relays`)
	if _, err := a.Conn.Exec(t.Context(), `INSERT INTO cdc_relay.dead_letters
		(outbox_id, destination, state, reason, commit_lsn, tx_index, committed_at, lane, aggregate_type, aggregate_id,
		event_type, payload, payload_kind, attempts, attempt_count)
		SELECT gen_random_uuid()::text, 'main', CASE WHEN n % 10 = 0 THEN 'SCHEDULED' ELSE 'DEAD' END, 'all attempts failed',
		'0/1'::pg_lsn + n, 0, now(), 'order/' || n % 1000, 'order', (n % 1000)::text,
			CASE WHEN n % 5000 = 0 THEN 'order.rare' ELSE 'order.paid' END, '{"a": 1}', 'json',
			jsonb_build_array(jsonb_build_object('at', now(), 'duration_ns', 1000, 'status', 500, 'answer',
			CASE WHEN n = 77 THEN 'the needle' ELSE 'oops' END)), 1
		FROM generate_series(1, 100000) n; `); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Conn.Exec(t.Context(), `ANALYZE cdc_relay.dead_letters`); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{
		"/":                                    "Dead letters",
		"/destinations/main":                   "Retry 100,000",
		"/dead-letters":                        "99999",
		"/dead-letters?state=DEAD&after=50000": "49999",
		"/dead-letters?event_type=order.rare":  "order.rare",
		"/dead-letters?aggregate_id=7":         "99007",
		"/dead-letters?destination=main&state=SCHEDULED":             "100000",
		"/dead-letters?error=needle":                                 ">77<",
		"/dead-letters/confirm?action=discard&event_type=order.rare": "order.rare",
		"/dead-letters/confirm?action=replay":                        "dead letter",
		"/dead-letters/5":                                            "order.paid",
		"/dead-letters?event_type=nothing":                           "No events match.",
		"/api/v1/dead-letters?limit=1000":                            `"next"`,
	} {
		quickest := time.Hour
		for range 3 {
			began := time.Now()
			code, text := a.call(t, "GET", path, operatorToken, "")
			quickest = min(quickest, time.Since(began))
			if code != http.StatusOK || !strings.Contains(text, want) {
				t.Errorf("%s: %d, without %q", path, code, want)
			}
			if len(text) > 1<<20 {
				t.Errorf("%s has %d bytes", path, len(text))
			}
		}
		t.Logf("%-60s %s", path, quickest.Round(time.Millisecond))
	}
	const rare = `{"filter": {"event_type": "order.rare"}, "reason": "rare"}`
	if code, text := a.call(t, "POST", "/api/v1/dead-letters/discard", operatorToken, rare); code != http.StatusOK ||
		!strings.Contains(text, `"discarded": 20`) {
		t.Errorf("discard: %d %s", code, text)
	}
}
