package access

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"
)

func proxied(groups, token string) *http.Request {
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	r.Header = http.Header{"User": {"ada"}, "Groups": {groups}, "Authorization": {"Bearer " + token}}
	return r
}

var testProxy = Proxy{
	Networks: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}, UserHeader: "User", GroupsHeader: "Groups",
	Groups: map[string]Role{"ops": Admin, "cn=ops,dc=example,dc=com": Operate, "cn=all,o=acme": Read},
}

func TestProxyGroups(t *testing.T) {
	for _, c := range []struct {
		separator, header string
		want              Role
	}{
		{"", "sales, ops", Admin},
		{"", "cn=all,o=acme", Read},
		{"", "sales,cn=ops,dc=example,dc=com,staff", Operate},
		{"", "cn=sales,dc=example,dc=com, cn=ops,dc=example,dc=com", Operate},
		{"", "cn=guests,cn=ops,dc=example,dc=com", ""},
		{"", `cn=a\,dc=b,cn=ops,dc=example,dc=com`, ""},
		{"", "cn=ops,dc=example,dc=com,dc=other", ""},
		{"", "sales|ops", ""},
		{"|", "sales|ops", Admin},
		{";", "sales,ops;cn=all,o=acme", Read},
	} {
		p := testProxy
		p.GroupsSeparator = c.separator
		if _, got := p.user(proxied(c.header, "")); got != c.want {
			t.Errorf("%s with the separator %q: role %q, want %q", c.header, c.separator, got, c.want)
		}
	}
}

func TestTokenCountsBeforeTheProxy(t *testing.T) {
	all := Credentials{Proxy: testProxy, Tokens: []Token{{Name: "job", Role: Read, Secret: "secret"}}}
	var delays int
	g := NewGuard(Options{
		Credentials: func() Credentials { return all }, Now: time.Now,
		Wait: func(context.Context, time.Duration) { delays++ },
	})
	for _, identify := range []func(*http.Request) Caller{g.Client, g.Browser} {
		if c := identify(proxied("ops", "secret")); c.Name != "job" || c.Role != Read {
			t.Errorf("the caller with a token is %s, with the role %s", c.Name, c.Role)
		}
	}
	for range 5 * freeGuesses {
		if c := g.Client(proxied("ops", "the proxy's own")); c.Role != Admin || delays > 0 {
			t.Fatalf("with the proxy's own login: role %q after %d delays", c.Role, delays)
		}
	}
	for n := range 5 * freeGuesses {
		g.Client(proxied("ops", fmt.Sprint(n)))
	}
	if delays == 0 {
		t.Error("changing tokens from a user of the proxy are not delayed")
	}
}
