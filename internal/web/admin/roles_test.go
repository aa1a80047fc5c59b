package admin_test

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/web/admin/access"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// withRoles has a token for each role, whose secret is the role's name, and trusts a proxy in a network.
func withRoles(t *testing.T, network string) *site {
	t.Helper()
	credentials := config.Admin{Proxy: config.AdminProxy{
		Networks: []string{network}, UserHeader: "X-User", GroupsHeader: "X-Groups",
		Groups: map[string]string{"staff": "read", "on call": "operate", "platform": "admin"},
	}}
	for _, role := range []string{"metrics", "links", "read", "operate", "admin"} {
		credentials.Tokens = append(credentials.Tokens, config.AdminToken{Name: role + "-holder", Role: role, Token: role})
	}
	return setupWith(t, credentials)
}

// withHeader adds headers to each request, as a proxy does.
type withHeader http.Header

func (h withHeader) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	maps.Copy(r.Header, h)
	return http.DefaultTransport.RoundTrip(r)
}

// as returns the site in a new browser, whose requests have some headers.
func (s site) as(header http.Header) *site {
	jar, _ := cookiejar.New(nil) // It can't fail without options.
	s.browser, s.token = &http.Client{Jar: jar, Transport: withHeader(header)}, ""
	return &s
}

func bearer(token string) http.Header { return http.Header{"Authorization": {"Bearer " + token}} }

// mayUse states the roles as the manual does, without their table.
func mayUse(role, route string) bool {
	has := func(pattern string) bool { return regexp.MustCompile(pattern).MatchString(route) }
	switch {
	case role == "admin", has(`/healthz|/readyz|/static/|/chart/|/sign-`):
		return true
	case has(`/metrics`):
		return slices.Contains([]string{"metrics", "read", "operate"}, role)
	case has(`portal-links`):
		return role == "links"
	case has(`pprof|discard|dismiss|erasures|/(add|set|correct|rotate|enable|disable|remove)$`),
		has(`^(POST|PATCH|DELETE) /api/v1/destinations(/{name})?$`), has(`^(POST|DELETE) /api/v1/inbox/tenants`):
		return false
	case has(`^(POST|DELETE) `):
		return role == "operate"
	}
	return role == "read" || role == "operate"
}

// isAdmitted makes a request that changes nothing, because it names nothing that exists.
func (s *site) isAdmitted(t *testing.T, route string) bool {
	t.Helper()
	method, path, hasMethod := strings.Cut(route, " ")
	if !hasMethod {
		method, path = http.MethodGet, route+"nothing"
	}
	path = regexp.MustCompile(`{\w+}`).ReplaceAllString(strings.TrimSuffix(path, "{$}"), "nothing")
	if strings.HasSuffix(path, "/wait") {
		path += "?timeout=0s"
	}
	form := url.Values{"form_token": {s.token}, "name": {"nothing"}}
	request, err := http.NewRequestWithContext(t.Context(), method, s.url+path, strings.NewReader(form.Encode()))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := s.browser.Do(request)
	code, text := s.read(t, response, err)
	if strings.Contains(route, "/sign-") {
		return strings.Contains(text, "Sign in")
	}
	return code != http.StatusUnauthorized && code != http.StatusForbidden && response.Request.URL.Path != "/sign-in"
}

func TestEveryRouteWithEveryRole(t *testing.T) {
	t.Parallel()
	listed, unlisted := withRoles(t, "127.0.0.0/8"), withRoles(t, "192.0.2.0/24")
	user := func(groups ...string) http.Header { return http.Header{"X-User": {"ada"}, "X-Groups": groups} }
	for name, c := range map[string]struct {
		site *site
		role string
	}{
		"no token": {listed.as(nil), ""}, "metrics": {listed.as(bearer("metrics")), "metrics"},
		"links": {listed.as(bearer("links")), "links"}, "read": {listed.as(bearer("read")), "read"},
		"operate": {listed.as(bearer("operate")), "operate"}, "admin": {listed.as(bearer("admin")), "admin"},
		"the proxy's reader":   {listed.as(user("sales,staff")), "read"},
		"the proxy's operator": {listed.as(user("staff, on call")), "operate"},
		"the proxy's admin":    {listed.as(user("platform", "staff")), "admin"},
		"no group with a role": {listed.as(user("sales")), ""},
		"two users":            {listed.as(http.Header{"X-User": {"eve", "ada"}, "X-Groups": {"platform"}}), ""},
		"an unlisted network": {unlisted.as(http.Header{
			"X-User": {"eve"}, "X-Groups": {"platform"}, "X-Forwarded-For": {"192.0.2.1"},
		}), ""},
	} {
		for route := range access.Routes() {
			c.site.open(t, "/sign-in")
			if got := c.site.isAdmitted(t, route); got != mayUse(c.role, route) {
				t.Errorf("%s: %s is admitted: %v", name, route, got)
			}
		}
	}
}

func TestRolesAndOpenAPIHaveTheSameRoutes(t *testing.T) {
	t.Parallel()
	_, text := withRoles(t, "192.0.2.0/24").ask(t, "read", "GET", "/api/v1/openapi.json", "")
	var document struct{ Paths map[string]map[string]any }
	if err := json.Unmarshal([]byte(text), &document); err != nil {
		t.Fatal(err)
	}
	routes := access.Routes()
	for path, methods := range document.Paths {
		for method := range methods {
			route := strings.ToUpper(method) + " " + path
			if routes[route] == "" {
				t.Errorf("%s has no role", route)
			}
			delete(routes, route)
		}
	}
	for route := range routes {
		if strings.Contains(route, "/api/v1/") && route != "GET /api/v1/openapi.json" {
			t.Errorf("%s is not in openapi.json", route)
		}
	}
}

var (
	postForm     = regexp.MustCompile(`(?s)<form[^>]*method="post" action="[./]*(/[^"]*)"(.*?)</form>`)
	uuidInPath   = regexp.MustCompile(`[0-9a-f-]{36}`)
	actionButton = regexp.MustCompile(`name="action" value="(\w+)"|confirm\?action=(\w+)`)
)

func TestPagesOfferOnlyWhatTheRoleMayDo(t *testing.T) {
	t.Parallel()
	s := withRoles(t, "192.0.2.0/24")
	event := s.Dead(t, "one", "DEAD", 1)[0]
	s.Inbound(t, "QUARANTINED", 1)
	s.ask(t, "admin", "POST", "/api/v1/destinations", `{"name": "acme", "url": "https://a"}`)
	s.ask(t, "admin", "POST", "/api/v1/checkpoints", `{"name": "here"}`)
	for role, want := range map[access.Role]int{access.Read: 0, access.Operate: 10, access.Admin: 17} {
		browser, offered := s.as(bearer(string(role))), make(map[string]bool)
		for _, path := range []string{
			"/", "/destinations", "/destinations/one", "/destinations/acme", "/events?outbox_id=" + event, "/replays",
			"/dead-letters", "/dead-letters/1", "/dead-letters/causes", "/dead-letters/confirm?action=discard", "/inbox",
			"/inbox/" + database.One[string](t, s.Database, `SELECT id::text FROM webhook_inbox`),
		} {
			_, page := browser.open(t, path)
			for _, form := range postForm.FindAllStringSubmatch(page, -1) {
				actions := actionButton.FindAllStringSubmatch(form[2], -1)
				if len(actions) == 0 && strings.Contains(form[2], "<button") {
					actions = [][]string{{"", "", ""}}
				}
				for _, action := range actions {
					route := "POST " + uuidInPath.ReplaceAllString(form[1], "{id}")
					if offered[route+action[1]] = true; !role.Includes(access.Needed(route, action[1]+action[2])) {
						t.Errorf("%s offers %s %s to the role %s", path, route, action[0], role)
					}
				}
			}
		}
		if len(offered) <= want {
			t.Errorf("the role %s is offered only %v", role, offered)
		}
	}
}

func TestAuditLogShowsWhetherANameIsVerified(t *testing.T) {
	t.Parallel()
	s := withRoles(t, "127.0.0.1/32")
	pause := func(b *site) {
		b.open(t, "/")
		b.send(t, "/destinations/act", url.Values{"name": {"one"}, "action": {"pause"}})
	}
	pause(s.as(bearer("operate")))
	pause(s.as(http.Header{"X-User": {"ada"}, "X-Groups": {"on call"}, "Authorization": {"Bearer of the proxy"}}))
	typed := s.as(nil)
	code, text := typed.send(t, "/sign-in", url.Values{"token": {"links"}})
	says(t, code, text, 403, "can't open the page")
	typed.send(t, "/sign-in", url.Values{"name": {"ada"}, "token": {"admin"}})
	pause(typed)
	got := database.One[string](t, s.Database,
		`SELECT string_agg(actor || ' ' || verified, '; ' ORDER BY id) FROM cdc_relay.audit`)
	want := "operate-holder (token, 127.0.0.1) true; ada (proxy, 127.0.0.1) true; " +
		"ada (token admin-holder, 127.0.0.1) false"
	if got != want {
		t.Errorf("the audit log has\n%s, want\n%s", got, want)
	}
	code, text = typed.open(t, "/audit")
	says(t, code, text, 200, "name verified", "name not verified")
}

func TestFormBehindAProxyThatRewritesTheHost(t *testing.T) {
	t.Parallel()
	s := withRoles(t, "192.0.2.0/24").as(http.Header{"Origin": {"http://tools.example"}})
	code, text := s.send(t, "/sign-in", url.Values{"token": {"admin"}})
	says(t, code, text, 403, "did not come from this page")
	s.open(t, "/")
	s.send(t, "/sign-in", url.Values{"token": {"admin"}})
	code, text = s.send(t, "/destinations/act", url.Values{"name": {"one"}, "action": {"pause"}})
	says(t, code, text, 200, "one is paused")
	s.token = "a guess"
	code, text = s.send(t, "/api/v1/destinations/one/resume", url.Values{})
	says(t, code, text, 403, "did not come from this page")
}
