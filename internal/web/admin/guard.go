package admin

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/web/admin/access"
)

// routes registers only the patterns that have a role.
type routes struct{ *http.ServeMux }

// Handle panics for a pattern without a role, as ServeMux does for an invalid one.
func (m routes) Handle(pattern string, handler http.Handler) {
	if access.Needed(pattern, "") == "" {
		panic("admin: the table in access/routes.go has no role for " + pattern)
	}
	m.ServeMux.Handle(pattern, handler)
}

// newRequest returns a request of a caller, and logs the caller if its credentials are wrong.
func (s *site) newRequest(w http.ResponseWriter, r *http.Request, c access.Caller) *request {
	if c.IsRejected {
		s.logRejected(r, c)
	}
	ctx := r.Context()
	if c.IsVerified {
		ctx = operator.WithVerifiedActor(ctx)
	}
	return &request{Request: r.Clone(ctx), w: w, caller: c}
}

func (s *site) logRejected(r *http.Request, c access.Caller) {
	s.Log.Warn().Str("from", c.From).Str("path", r.URL.Path).Msg("admin: rejected a wrong token")
}

// logForbidden records a caller whose role doesn't allow the request. The audit log has only actions that have run.
func (s *site) logForbidden(r *http.Request, c access.Caller, needed access.Role) {
	s.Log.Warn().Str("actor", c.Actor()).Str("role", string(c.Role)).Str("needed", string(needed)).
		Str("method", r.Method).Str("path", r.URL.Path).Msg("admin: rejected a request that the role doesn't allow")
}

// actor is the caller of a request as the audit log names it.
func (r *request) actor() string { return r.caller.Actor() }

var noCredential = problem{
	codeUnauthorized,
	"the relay's config has no credential",
	"set admin.token, or open the link that cdc-relay run and cdc-relay demo print on a terminal",
}

// forClients serves the callers that have the role of the route. Its error responses are JSON.
func (s *site) forClients(next func(*request)) http.HandlerFunc {
	return func(w http.ResponseWriter, httpRequest *http.Request) {
		r := s.newRequest(w, httpRequest, s.guard.Client(httpRequest))
		role, needed := r.caller.Role, access.Needed(r.Pattern, "")
		fix := "use a token with the role " + string(needed)
		switch {
		case role.Includes(needed):
			next(r)
		case !s.guard.IsConfigured():
			w.Header().Set("WWW-Authenticate", `Bearer realm="cdc-relay"`)
			writeJSON(w, http.StatusUnauthorized, noCredential)
		case role == access.Read:
			s.logForbidden(r.Request, r.caller, needed)
			writeJSON(w, http.StatusForbidden, problem{codeForbidden, "this token is read-only", fix})
		case role != "":
			s.logForbidden(r.Request, r.caller, needed)
			cause := fmt.Sprintf("the role %s doesn't allow this request", role)
			writeJSON(w, http.StatusForbidden, problem{codeForbidden, cause, fix})
		default:
			w.Header().Set("WWW-Authenticate", `Bearer realm="cdc-relay", Basic realm="cdc-relay"`)
			const how = "Authorization: Bearer <token>, or Basic with the token as password"
			writeJSON(w, http.StatusUnauthorized, problem{Code: codeUnauthorized, Error: "a token is required: " + how})
		}
	}
}

const foreignForm = "This form did not come from this page, or its session has ended. " +
	"Open the page again and repeat the action."

// withoutForeignRequests rejects the requests of other sites, whatever their credentials.
func (s *site) withoutForeignRequests(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, maxBodyBytes+1) // The extra byte lets the API name its limit.
		if s.guard.IsForeign(r) {
			s.Log.Warn().Str("from", r.RemoteAddr).Str("path", r.URL.Path).Msg("admin: rejected a request of another site")
			if strings.HasPrefix(r.URL.Path, "/api/") {
				writeJSON(w, http.StatusForbidden, problem{Code: codeForbidden, Error: foreignForm})
			} else {
				http.Error(w, foreignForm, http.StatusForbidden)
			}
			return
		}
		next.ServeHTTP(w, r)
	})
}

// withSecurityHeaders allows scripts and styles only from here, no frames, and no requests to other sites.
// https://www.w3.org/TR/CSP3/
func withSecurityHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "+
			"connect-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("X-Frame-Options", "DENY")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		if access.IsEncrypted(r) {
			h.Set("Strict-Transport-Security", "max-age=31536000")
		}
		next.ServeHTTP(w, r)
	})
}
