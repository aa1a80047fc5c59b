package service

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/config"
)

func TestInboxHandlerFollowsItsSecretsFile(t *testing.T) {
	t.Chdir(t.TempDir())
	write := func(name, content string) {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var signatures atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		signatures.Store(int64(strings.Count(r.Header.Get("Webhook-Signature"), "v1,")))
	}))
	defer server.Close()
	write("secrets", "old")
	write("token", "of the admin listener")
	write("a.yaml", `database: { url: postgres://a/b }
admin: { token_file: token }
inbox:
  processing: { handler: &handler { secrets: [ inline ], secrets_file: secrets, url: "`+server.URL+`" } }
  partners: [ { name: hub, handler: *handler } ]`)
	cfg, err := config.Load("a.yaml", false)
	if err != nil {
		t.Fatal(err)
	}
	common, err := newInboxHandler(&cfg, cfg.Inbox.Processing.Handler, nil, zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	partners, err := newPartnerHandlers(&cfg, nil, zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove("token"); err != nil { // as after a reload that no longer names it
		t.Fatal(err)
	}
	for _, step := range []struct {
		content string
		want    int64
	}{{"old", 2}, {"old\nnew", 3}, {"", 3}, {`""`, 3}, {"whsec_!", 3}, {"new", 2}} {
		write("secrets", step.content)
		for _, handler := range []inbox.Handler{common, partners["hub"].Handler} {
			if _, err := handler.Handle(t.Context(), nil, inbox.Event{ID: "1"}); err != nil || signatures.Load() != step.want {
				t.Errorf("%q: %d signatures, %v; want %d", step.content, signatures.Load(), err, step.want)
			}
		}
	}
}
