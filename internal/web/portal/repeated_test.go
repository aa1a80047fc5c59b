package portal_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/operator/portallink"
	"github.com/cdc-relay/cdc-relay/internal/web/portal/account"
)

func TestIdempotencyKeyBelongsToTheTenant(t *testing.T) {
	f := newFixture(t)
	const add, key = `POST /endpoints {"url": "https://acme.example"}`, "Idempotency-Key"
	send := func(g portallink.Grant, status int) string { return f.call(f.token(f.links, g), add, status, key, "k") }
	first := f.call(f.acme, add, http.StatusOK, key, "k")
	if second := send(portallink.Grant{Tenant: "acme", User: "bob"}, http.StatusOK); second != first {
		t.Errorf("another link of the tenant has got %s, want %s", second, first)
	}
	if other := send(portallink.Grant{Tenant: "bolt"}, http.StatusOK); other == first {
		t.Errorf("another tenant has got acme's answer %s", other)
	}
	send(portallink.Grant{Tenant: "acme", ReadOnly: true}, http.StatusForbidden)
	f.call(f.acme, `POST /endpoints {"url": "https://other.example"}`, http.StatusUnprocessableEntity, key, "k")
	f.call(f.acme, add, http.StatusBadRequest, key, "")
	if n := len(result[account.Page[account.Endpoint]](f, "GET /endpoints").Items); n != 1 {
		t.Errorf("acme has %d endpoints, want 1", n)
	}
}

func TestChangeNeedsTheTagThatWasRead(t *testing.T) {
	f := newFixture(t)
	e := result[account.Endpoint](f, `POST /endpoints {"url": "https://acme.example", "description": "Orders"}`)
	path := "/endpoints/" + e.ID
	for _, change := range []string{
		`{"description": "Refunds"}`, `{"headers": {"X-Key": "1"}}`, `{"headers": {"X-Key": "2"}}`, `{"notices": true}`,
	} {
		f.call(f.acme, "POST "+path+"/pause", http.StatusOK)
		f.call(f.acme, "PATCH "+path+" "+change, http.StatusOK, "If-Match", e.ETag)
		f.call(f.acme, "PATCH "+path+` {"description": "Stale"}`, http.StatusPreconditionFailed, "If-Match", e.ETag)
		refusal := f.call(f.acme, "DELETE "+path, http.StatusPreconditionFailed, "If-Match", e.ETag)
		e = result[account.Endpoint](f, "GET "+path)
		if e.Description != "Refunds" || !strings.Contains(refusal, `"precondition_failed"`) {
			t.Errorf("after %s, the description is %q, and the refusal %s", change, e.Description, refusal)
		}
	}
	f.call(f.acme, "DELETE "+path, http.StatusOK, "If-Match", e.ETag)
}
