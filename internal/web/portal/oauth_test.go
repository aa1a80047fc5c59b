package portal_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/web/portal/account"
	"github.com/cdc-relay/cdc-relay/test/database"
)

const withOAuth = `{"url": "https://a.example/hooks", "oauth": {"token_url": "https://login.example/token",
	"client_id": "shop", "client_secret": "hush", "scopes": ["read write"], "audience": "hooks"}}`

func TestG9CustomersOAuthSecretStaysAtItsHosts(t *testing.T) {
	f := newFixture(t)
	added := result[account.Endpoint](f, "POST /endpoints "+withOAuth)
	path := "/endpoints/" + added.ID
	got := fmt.Sprint(added.OAuth, added.Managed)
	if got != "&{https://login.example/token shop ‹hidden› [read write] ‹hidden›} false" {
		t.Errorf("the endpoint has %s", got)
	}
	oauth := func(tokenURL, secret string) string {
		return fmt.Sprintf(`{"oauth": {"token_url": %q, "client_id": "shop", "client_secret": %q}}`, tokenURL, secret)
	}
	for change, want := range map[string]string{
		`{"url": "https://b.example/hooks"}`:              "enter the OAuth client secret",
		oauth("https://other.example/token", "‹hidden›"):  "enter the OAuth client secret",
		oauth("https://10.0.0.1/token", "new"):            "the token URL must be reachable",
		oauth("http://login.example/token", "new"):        "the token URL must look like",
		oauth("https://login.example:99999/token", "new"): "token",
		oauth("https://login.example/token", ""):          "needs a client id and a client secret",
		`{"headers": {"authorization": "Bearer x"}}`:      "remove your own",
	} {
		if got := f.call(f.acme, "PATCH "+path+" "+change, http.StatusBadRequest); !strings.Contains(got, want) {
			t.Errorf("%s is answered with %s, want %q", change, got, want)
		}
	}
	f.call(f.acme, "PATCH "+path+` {"url": "https://a.example/other"}`, http.StatusOK)
	f.call(f.acme, "PATCH "+path+" "+oauth("https://login.example/v2", "‹hidden›"), http.StatusOK)
	const stored = `SELECT concat(settings -> 'auth' -> 'oauth2' ->> 'client_secret', ' ',
		(SELECT count(*) FROM cdc_relay.audit WHERE detail::text LIKE '%hush%')) FROM cdc_relay.destinations`
	if got := database.One[string](t, f.Database, stored); got != "hush 0" {
		t.Errorf("the secret, and the entries of the audit log that have it: %s", got)
	}
	if e := result[account.Endpoint](f, "PATCH "+path+` {"oauth": {}}`); e.OAuth != nil || e.Managed {
		t.Errorf("after the removal, the endpoint is %+v", e)
	}
}

// A name can resolve to a private address, so the sender checks each connection too.
func TestG9TokenURLReachesNoPrivateAddress(t *testing.T) {
	f := newFixture(t)
	path := "/endpoints/" + result[account.Endpoint](f, "POST /endpoints "+withOAuth).ID
	f.Exec(t, `UPDATE cdc_relay.destinations
		SET url = $1, settings = jsonb_set(settings, '{auth,oauth2,token_url}', to_jsonb($1::text))`, f.private)
	if got := result[account.TestResult](f, "POST "+path+"/test"); got.Delivered || !strings.Contains(got.Error, "token") {
		t.Errorf("the test has the result %+v", got)
	}
}

func TestG9ApplicationsOAuthIsNotTheCustomers(t *testing.T) {
	f := newFixture(t)
	path := f.endpoint("a", "acme",
		`{"auth": {"oauth2": {"token_url": "https://login.example", "client_id": "ours", "client_secret": "hush"}}}`)
	if got := f.call(f.acme, "GET "+path, http.StatusOK); strings.Contains(got, "ours") {
		t.Errorf("the customer sees %s", got)
	}
	f.call(f.acme, "PATCH "+path+` {"oauth": {}}`, http.StatusConflict)
}
