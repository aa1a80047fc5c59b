package admin_test

import (
	"cmp"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/lib/redact"
	"github.com/cdc-relay/cdc-relay/internal/lib/wakeup"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/web/admin"
	"github.com/cdc-relay/cdc-relay/test/apidoc"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
	"github.com/cdc-relay/cdc-relay/test/database/operated"
)

func TestMain(m *testing.M) { os.Exit(database.Run(m)) }

const (
	operatorToken = "the operators' token"
	reader        = "the readers' token"
)

// site is an admin listener of its own, and a browser without scripts.
type site struct {
	*installed.Installed
	ops     *operator.Service
	url     string
	browser *http.Client
	token   string // of forms, as the last page had it
	ready   admin.Readiness
	changed wakeup.Signal

	defaultToken string // of requests to the API that name none
}

// setup returns a site with tokens. Without any, it is a trial in which browser and client have signed in.
func setup(t *testing.T, token, readToken string) *site {
	t.Helper()
	if token+readToken == "" {
		return setupTrial(t)
	}
	return setupWith(t, config.Admin{Token: token, ReadToken: readToken})
}

func setupTrial(t *testing.T, partners ...inbox.Partner) *site {
	t.Helper()
	s := setupWith(t, config.Admin{TrialToken: "trial"}, partners...)
	s.defaultToken = "trial"
	s.open(t, "/sign-in?trial=trial&next=/healthz")
	return s
}

func setupWith(t *testing.T, credentials config.Admin, partners ...inbox.Partner) *site {
	t.Helper()
	s := &site{Installed: installed.New(t), ready: admin.Readiness{Ready: true, State: "streaming"}}
	s.ops, s.changed = operated.New(t, s.Installed, partners...), wakeup.NewSignal()
	redactor, err := redact.New([]string{"$.card.number", "$.iban"})
	if err != nil {
		t.Fatal(err)
	}
	ready := func() admin.Readiness { return s.ready }
	server := httptest.NewServer(admin.Handler(admin.Options{
		Credentials: credentials.Credentials, Ready: ready, Traffic: ready,
		Metrics: prometheus.NewRegistry(), Ops: s.ops, Redactor: redactor,
		Machines: func() []inbox.Machine {
			return []inbox.Machine{{Name: "issue", States: []string{"new", "open"}, Initial: "new"}}
		},
		Version: "1.2.3", Now: time.Now, Log: zerolog.Nop(), Changed: s.changed,
	}))
	t.Cleanup(server.Close)
	s.url = server.URL
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	s.browser = &http.Client{Jar: jar}
	return s
}

var apiDocument = apidoc.Read("openapi.json")

var formToken = regexp.MustCompile(`name="form_token" value="([^"]*)"`)

// read returns a page as text, and keeps the token of its forms.
func (s *site) read(t *testing.T, response *http.Response, err error) (int, string) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	apiDocument(t).Check(t, response, string(body))
	if found := formToken.FindSubmatch(body); found != nil {
		s.token = html.UnescapeString(string(found[1]))
	}
	return response.StatusCode, html.UnescapeString(string(body))
}

// linkToRoot is the beginning of a page's link.
var linkToRoot = regexp.MustCompile(`^\./(\.\./)*`)

// open gets a path, or follows a page's link.
func (s *site) open(t *testing.T, path string) (int, string) {
	t.Helper()
	response, err := s.browser.Get(s.url + linkToRoot.ReplaceAllString(path, "/"))
	return s.read(t, response, err)
}

// send sends a form of the page that was opened last.
func (s *site) send(t *testing.T, path string, values url.Values) (int, string) {
	t.Helper()
	values.Set("form_token", s.token)
	response, err := s.browser.PostForm(s.url+path, values)
	return s.read(t, response, err)
}

// ask sends a request to the API.
func (s *site) ask(t *testing.T, token, method, path, body string) (int, string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, s.url+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if token = cmp.Or(token, s.defaultToken); token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	return s.read(t, response, err)
}

func says(t *testing.T, code int, text string, wantCode int, want ...string) {
	t.Helper()
	if code != wantCode {
		t.Errorf("the status is %d, want %d:\n%.600s", code, wantCode, text)
	}
	for _, w := range want {
		if !strings.Contains(text, w) {
			t.Errorf("the response lacks %q:\n%.3000s", w, text)
		}
	}
}

func TestRolesLimitAccess(t *testing.T) {
	t.Parallel()
	s := setup(t, operatorToken, reader)
	for path, code := range map[string]int{
		"/healthz": 200, "/readyz": 200, "/metrics": 401, "/api/v1/overview": 401, "/api/v1/nothing": 401,
		"/debug/pprof/": 401,
	} {
		if got, text := s.ask(t, "", "GET", path, ""); got != code {
			t.Errorf("%s without a token: %d %s", path, got, text)
		}
		if code == 401 {
			if got, _ := s.ask(t, "a guess", "GET", path, ""); got != 401 {
				t.Errorf("%s with a guess: %d", path, got)
			}
		}
	}
	for path, code := range map[string]int{
		"/metrics": 200, "/api/v1/overview": 200, "/api/v1/nothing": 404, "/debug/pprof/": 403,
		"/api/v1/openapi.json": 200,
	} {
		if got, text := s.ask(t, reader, "GET", path, ""); got != code {
			t.Errorf("%s for a reader: %d %s", path, got, text)
		}
	}
	if got, _ := s.ask(t, reader, "POST", "/api/v1/dead-letters/discard", `{"all": true}`); got != 403 {
		t.Errorf("a reader discards: %d", got)
	}
	if got, _ := s.ask(t, operatorToken, "GET", "/debug/pprof/cmdline", ""); got != 200 {
		t.Errorf("an operator's profile: %d", got)
	}
	s.ready = admin.Readiness{State: "waiting", Reason: "the disk is full"}
	code, text := s.ask(t, reader, "GET", "/readyz", "")
	says(t, code, text, 503, "the disk is full", `"ready": false`)

	code, text = s.open(t, "/dead-letters?state=DEAD")
	says(t, code, text, 200, "Sign in")
	code, text = s.send(t, "/sign-in", url.Values{"name": {"eve"}, "token": {"a guess"}})
	says(t, code, text, 401, "This token is wrong", `value="eve"`)
	code, text = s.send(t, "/destinations/test", url.Values{"name": {"one"}})
	says(t, code, text, 401, `href="./../sign-in"`)
	code, text = s.send(t, "/sign-in", url.Values{"name": {"bob"}, "token": {reader}, "next": {"//elsewhere.example/"}})
	says(t, code, text, 200, "bob", "read-only")
	code, text = s.send(t, "/destinations/act", url.Values{"name": {"one"}, "action": {"pause"}})
	says(t, code, text, 403, "needs the role operate")
	s.open(t, "/")
	code, text = s.send(t, "/sign-out", url.Values{})
	says(t, code, text, 200, "Sign in")
	s.send(t, "/sign-in", url.Values{"name": {"ada\x00\nx"}, "token": {operatorToken}, "next": {"/audit"}})
	s.token = "forged"
	code, text = s.send(t, "/destinations/act", url.Values{"name": {"one"}, "action": {"pause"}})
	says(t, code, text, 403, "did not come from this page")
	request, err := http.NewRequestWithContext(t.Context(), "POST", s.url+"/destinations/act", strings.NewReader(""))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Sec-Fetch-Site", "cross-site")
	if response, err := s.browser.Do(request); err != nil || response.StatusCode != 403 {
		t.Errorf("another site's form: %v, %v", response, err)
	}
	basic, err := http.NewRequestWithContext(t.Context(), "GET", s.url+"/api/v1/audit", nil)
	if err != nil {
		t.Fatal(err)
	}
	basic.SetBasicAuth("carl", operatorToken)
	if response, err := http.DefaultClient.Do(basic); err != nil || response.StatusCode != 200 ||
		response.Header.Get("X-Frame-Options") != "DENY" {
		t.Errorf("Basic: %v, %v", response, err)
	}
}
