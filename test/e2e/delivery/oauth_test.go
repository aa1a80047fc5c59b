package delivery

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-oauth2/oauth2/v4/manage"
	"github.com/go-oauth2/oauth2/v4/models"
	"github.com/go-oauth2/oauth2/v4/server"
	"github.com/go-oauth2/oauth2/v4/store"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// tokenServer issues tokens that last two seconds. Tests can make it slow or unavailable.
type tokenServer struct {
	*httptest.Server
	manager *manage.Manager
	asked   atomic.Int64
	refused atomic.Int64
	down    atomic.Bool

	held chan struct{} // answers wait until it is closed

	mu      sync.Mutex
	revoked time.Time // tokens from before it are refused
}

func newTokenServer(t *testing.T) *tokenServer {
	t.Helper()
	s := &tokenServer{manager: manage.NewDefaultManager()}
	s.manager.SetClientTokenCfg(&manage.Config{AccessTokenExp: 2 * time.Second})
	s.manager.MustTokenStorage(store.NewMemoryTokenStore())
	clients := store.NewClientStore()
	client := &models.Client{ID: "relay", Secret: "client-s3cret", Domain: "http://localhost"}
	if err := clients.Set("relay", client); err != nil {
		t.Fatal(err)
	}
	s.manager.MapClientStorage(clients)
	tokens := server.NewDefaultServer(s.manager)
	tokens.SetClientInfoHandler(func(r *http.Request) (string, string, error) {
		id, secret, _ := r.BasicAuth()
		return id, secret, nil
	})
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.asked.Add(1)
		s.mu.Lock()
		held := s.held
		s.mu.Unlock()
		if held != nil {
			<-held
		}
		if s.down.Load() {
			s.refused.Add(1)
			http.Error(w, `{"error": "temporarily_unavailable", "echo": "client-s3cret"}`, http.StatusServiceUnavailable)
			return
		}
		if err := tokens.HandleTokenRequest(w, r); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(s.Close)
	return s
}

// accepts reports whether a request has a currently valid token.
func (s *tokenServer) accepts(r Request) bool {
	token, isBearer := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if !isBearer {
		return false
	}
	info, err := s.manager.LoadAccessToken(context.Background(), token)
	s.mu.Lock()
	defer s.mu.Unlock()
	return err == nil && info.GetAccessCreateAt().After(s.revoked)
}

func (s *tokenServer) revoke() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.revoked = time.Now()
}

// hold makes the server answer no request for a token until release is called.
func (s *tokenServer) hold() (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	held := make(chan struct{})
	s.held = held
	return sync.OnceFunc(func() { close(held) })
}

// TestDeliversWithShortLivedOAuthTokens delivers 5,000 events to a receiver that requires OAuth tokens, while
// these expire and are revoked, and the token server is slow and then down. No event becomes a dead letter, and
// few tokens are requested.
func TestDeliversWithShortLivedOAuthTokens(t *testing.T) {
	t.Parallel()
	b, tokens := Setup(t, ""), newTokenServer(t)
	auth := fmt.Sprintf("auth: { oauth2: { token_url: %q, client_id: relay, client_secret: client-s3cret } }", tokens.URL)
	b.Configure(t, strings.Replace(b.Destination("main", b.Receiver.URL), "allow_private", auth+"\n    allow_private", 1)+
		"retry: { inline: { attempts: 2, min_wait: 10ms, max_wait: 50ms }, "+
		"schedule: [ 200ms, 500ms, 1s, 1s, 1s, 1s, 1s, 1s ] }\ncircuit_breaker: { pause: 200ms }\n")
	b.MustRun(t, "init")
	b.Receiver.RespondWith(func(w http.ResponseWriter, r Request) {
		if !tokens.accepts(r) {
			w.WriteHeader(http.StatusUnauthorized)
		}
	})
	began, relay := time.Now(), b.Start(t)
	insert := func() {
		t.Helper()
		b.Exec(
			t,
			`INSERT INTO outbox_events (id, aggregate_type, aggregate_id, payload)
				SELECT gen_random_uuid(), 'a', gen_random_uuid(), '{}' FROM generate_series(1, 1000)`,
		)
	}
	insert()
	tokens.revoke()
	insert()
	release := tokens.hold()
	defer release()
	tokens.revoke()
	asked := tokens.asked.Load()
	insert()
	await.For(t, "a request for a token while the server is slow", func() bool { return tokens.asked.Load() > asked })
	tokens.down.Store(true)
	release()
	insert()
	await.For(t, "requests for a token while the server is down", func() bool { return tokens.refused.Load() > 1 })
	tokens.down.Store(false)
	insert()
	await.For(t, "all events to be delivered", func() bool {
		return database.One[int](t, b.Database, `SELECT count(*) FROM outbox_events WHERE processed_at IS NULL`) == 0
	})
	if n := database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.dead_letters WHERE state = 'DEAD'`); n > 0 {
		t.Errorf("%d events are dead", n)
	}
	if n := len(b.Receiver.Accepted()); n != 5000 {
		t.Errorf("%d are accepted, want 5000", n)
	}
	if asked, most := tokens.asked.Load(), int64(40+2*time.Since(began).Seconds()); asked > most {
		t.Errorf("%d requests for a token, want at most %d", asked, most)
	}
	output := relay.Log.String() + database.One[string](
		t, b.Database, `SELECT coalesce(string_agg(attempts::text, ''), '') FROM cdc_relay.dead_letters`,
	)
	if strings.Contains(output, "client-s3cret") || strings.Contains(output, "Bearer ") {
		t.Error("a secret is leaked")
	}
}
