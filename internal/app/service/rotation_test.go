package service_test

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/app/service"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/postgres/temppostgres"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

const rotationConfig = `
database:
  url: postgres://relay@SERVER?sslmode=disable
  password_file: DIR/password
  replication_url: postgres://streamer@SERVER?sslmode=disable&passfile=DIR/passfile
admin: { listen: "127.0.0.1:0", token_file: DIR/token }
destinations:
  - name: main
    url: RECEIVER
    secrets_file: DIR/secret
    tls: { ca_file: DIR/ca, cert_file: DIR/client, key_file: DIR/client }
    allow_private_networks: true
`

// rotation is a relay whose credentials are all in files. Each one contains the name of its generation.
type rotation struct {
	*database.Database
	t   *testing.T
	dir string

	seen    sync.Map     // log messages, and the credentials of requests
	hooks   sync.Map     // functions that run once, while the relay waits to log their message
	invalid atomic.Int64 // requests with a wrong signature
	admin   atomic.Value // address
}

func TestCredentialsRotateUnderLoad(t *testing.T) {
	t.Parallel()
	r := startRotation(t)
	r.insertUntil("secret old, certificate old")

	r.writeFile("cdc-relay.yaml", "unfinished: [")
	r.writeFile("token", "")
	r.insertUntil("changed secrets are invalid; the old ones stay in use")
	r.expectAdmin(map[string]int{"old": http.StatusUnauthorized, "": http.StatusUnauthorized})

	r.rotate("new")
	r.insertUntil("secret new, certificate new")
	r.insertUntil("secrets reloaded")
	r.expectAdmin(map[string]int{"new": http.StatusOK, "old": http.StatusUnauthorized})

	r.Exec(t, `SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE usename IN ('relay', 'streamer')`)
	r.insert()
	await.For(t, "every event is delivered", func() bool {
		return database.One[bool](t, r.Database, `SELECT bool_and(processed_at IS NOT NULL) FROM outbox_events`)
	})
	failed := database.One[int](t, r.Database, `SELECT count(*) FROM cdc_relay.dead_letters`)
	if failed > 0 || r.invalid.Load() > 0 {
		t.Errorf("%d deliveries failed, and %d had a wrong signature", failed, r.invalid.Load())
	}
	t.Logf("%d events", database.One[int](t, r.Database, `SELECT count(*) FROM outbox_events`))
}

// Whoever waits for "secrets reloaded" may rely on the tokens too, even if their file changed during the reload.
func TestTokenIsInUseWhenItsReloadIsLogged(t *testing.T) {
	t.Parallel()
	r := startRotation(t)
	r.hooks.Store("admin: these credentials are invalid now; the others were reloaded", func() {
		r.writeFile("token", "new")
	})
	r.hooks.Store("secrets reloaded", func() { r.expectAdmin(map[string]int{"new": http.StatusOK}) })
	r.writeFile("token", "")
	r.insertUntil("secrets reloaded")
}

func startRotation(t *testing.T) *rotation {
	r := &rotation{t: t, dir: t.TempDir()}
	server, err := temppostgres.StartLocal(t.Context(), temppostgres.Options{BinDir: os.Getenv("CDC_RELAY_TEST_BIN_DIR")})
	r.must(err)
	t.Cleanup(func() { server.Stop() })
	const rules = "host all postgres all trust\nhost all all all scram-sha-256\n"
	r.must(os.WriteFile(filepath.Join(server.Data(), "pg_hba.conf"), []byte(rules), 0o600))
	r.Database = database.On(t, server.URL)
	r.Exec(t, `SELECT pg_reload_conf(); CREATE USER relay SUPERUSER; CREATE USER streamer SUPERUSER`)
	r.rotate("old")

	receiver := httptest.NewUnstartedServer(r)
	receiver.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	receiver.StartTLS()
	t.Cleanup(receiver.Close)
	r.writeFile("ca", "\ufeff"+pemText("CERTIFICATE", receiver.Certificate().Raw))
	address := fmt.Sprintf("127.0.0.1:%d/%s", server.Port(), r.Name)
	places := strings.NewReplacer("SERVER", address, "DIR", r.dir, "RECEIVER", receiver.URL)
	r.writeFile("cdc-relay.yaml", places.Replace(rotationConfig))
	cfg, err := config.Load(filepath.Join(r.dir, "cdc-relay.yaml"), false)
	r.must(err)

	done := make(chan error, 1)
	go func() { done <- service.Run(t.Context(), service.Options{Config: cfg, Log: zerolog.New(r)}) }()
	t.Cleanup(func() { r.must(<-done) })
	await.For(t, "the relay has started", func() bool { return r.admin.Load() != nil })
	return r
}

func (r *rotation) rotate(generation string) {
	public, private, err := ed25519.GenerateKey(nil)
	r.must(err)
	template := &x509.Certificate{DNSNames: []string{generation}}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	r.must(err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	r.must(err)
	r.writeFile("client", pemText("CERTIFICATE", certificate)+pemText("PRIVATE KEY", key))
	r.Exec(r.t, fmt.Sprintf(`ALTER USER relay PASSWORD '%s'; ALTER USER streamer PASSWORD 's-%[1]s'`, generation))
	r.writeFile("passfile", "*:*:*:streamer:s-"+generation)
	for _, name := range []string{"password", "secret", "token"} {
		r.writeFile(name, generation+"\n")
	}
}

// ServeHTTP is the receiver, which accepts both generations.
func (r *rotation) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	body, _ := io.ReadAll(request.Body)
	for _, secret := range []string{"old", "new"} {
		mac := hmac.New(sha256.New, []byte(secret))
		fmt.Fprintf(mac, "%s.%s.%s", request.Header.Get("Webhook-Id"), request.Header.Get("Webhook-Timestamp"), body)
		if request.Header.Get("Webhook-Signature") == "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)) {
			r.seen.Store("secret "+secret+", certificate "+request.TLS.PeerCertificates[0].DNSNames[0], true)
			return
		}
	}
	r.invalid.Add(1)
	w.WriteHeader(http.StatusUnauthorized)
}

// Write receives the relay's log.
func (r *rotation) Write(line []byte) (int, error) {
	var entry struct{ Message, Address string }
	err := json.Unmarshal(line, &entry)
	if entry.Address != "" {
		r.admin.Store(entry.Address)
	}
	if hook, found := r.hooks.LoadAndDelete(entry.Message); found {
		hook.(func())()
	}
	r.seen.Store(entry.Message, true)
	return len(line), err
}

func (r *rotation) insert() {
	r.Exec(r.t, `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, event_type, payload)
		SELECT gen_random_uuid(), 'a', gen_random_uuid(), 'x', '{}' FROM generate_series(1, 5)`)
}

func (r *rotation) insertUntil(text string) {
	r.t.Helper()
	await.For(r.t, text, func() bool {
		r.insert()
		_, seen := r.seen.Load(text)
		return seen
	})
}

func (r *rotation) expectAdmin(statusByToken map[string]int) {
	r.t.Helper()
	for token, want := range statusByToken {
		response, err := http.Get(fmt.Sprintf("http://test:%s@%s/api/v1/openapi.json", token, r.admin.Load()))
		r.must(err)
		response.Body.Close()
		if response.StatusCode != want {
			r.t.Errorf("token %q: status %d, want %d", token, response.StatusCode, want)
		}
	}
}

func (r *rotation) writeFile(name, content string) {
	r.must(os.WriteFile(filepath.Join(r.dir, name), []byte(content), 0o600))
}

func (r *rotation) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func pemText(kind string, content []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: content}))
}
