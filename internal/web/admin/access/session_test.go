package access

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
)

func withKey(g *Guard, key string) *Guard {
	g.o.SharedKey = func(context.Context) ([]byte, error) { return []byte(key), nil }
	return g
}

// signIn returns the session's cookie.
func signIn(g *Guard, token string) *http.Cookie {
	response := httptest.NewRecorder()
	g.SignIn(response, httptest.NewRequest(http.MethodPost, "/sign-in", nil), "", token)
	return response.Result().Cookies()[0]
}

func roleWith(g *Guard, cookies ...*http.Cookie) Role {
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	for _, cookie := range cookies {
		r.AddCookie(cookie)
	}
	return g.Browser(r).Role
}

func TestSessionNeedsTheSharedKeyAndItsOwnToken(t *testing.T) {
	t.Parallel()
	c := startClock()
	cookie := signIn(withKey(guardAt(c, "token", "reader"), "key"), "token")
	for name, other := range map[string]struct {
		guard *Guard
		want  Role
	}{
		"another process":        {withKey(guardAt(c, "token", "reader"), "key"), Admin},
		"another token is new":   {withKey(guardAt(c, "token", "new"), "key"), Admin},
		"its token is new":       {withKey(guardAt(c, "new", "reader"), "key"), ""},
		"another installation":   {withKey(guardAt(c, "token", "reader"), "other key"), ""},
		"without the shared key": {guardAt(c, "token", "reader"), ""},
		"after its end":          {withKey(guardAt(&clock{c.at.Add(sessionLength)}, "token", "reader"), "key"), ""},
	} {
		if got := roleWith(other.guard, cookie); got != other.want {
			t.Errorf("%s: the role is %q, want %q", name, got, other.want)
		}
	}
}

func TestSessionOutlastsTheReturnOfTheDatabase(t *testing.T) {
	t.Parallel()
	c := startClock()
	g := guardAt(c, "token", "reader")
	g.o.SharedKey = func(context.Context) ([]byte, error) { return nil, context.DeadlineExceeded }
	cookie := signIn(g, "token")
	c.at = c.at.Add(keyRetry)
	if role := roleWith(withKey(g, "key"), cookie); role != Admin || len(g.keys(t.Context())) != 2 {
		t.Errorf("the role is %q, with %d keys", role, len(g.keys(t.Context())))
	}
}

func TestInstallationsOnOneHostHaveTheirOwnCookies(t *testing.T) {
	t.Parallel()
	c := startClock()
	one, two := withKey(guardAt(c, "token", "reader"), "one"), withKey(guardAt(c, "token", "reader"), "two")
	first, second := signIn(one, "token"), signIn(two, "reader")
	if first.Name == second.Name || roleWith(one, first, second) != Admin || roleWith(two, first, second) != Read {
		t.Errorf("the cookies %s and %s disturb each other", first.Name, second.Name)
	}
}
