package delivery

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

func TestG9RowsInheritHeadersTypeAndCertificate(t *testing.T) {
	t.Parallel()
	got := make(chan *http.Request, 2)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { got <- r }))
	server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	server.StartTLS()
	defer server.Close()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	certificate := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	both, portal := filepath.Join(t.TempDir(), "both.pem"), ports.Free(t)
	WriteFile(t, both, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))+certificate)

	b := SetupRows(t, fmt.Sprintf(`portal: { listen: %q, secret: %s, event_types: { "*": All },
  source_addresses: [ 203.0.113.7 ] }`+"\n", portal, Secret))
	b.ReplaceConfig(t, "enabled: true", fmt.Sprintf(`enabled: true, defaults: { content_type: application/json,
  headers: { X-Sender: shop, X-Region: eu }, tls: { cert_file: %[1]q, key_file: %[1]q } }`, both))
	b.Exec(t, `ALTER TABLE outbox_events ALTER payload TYPE text`)
	b.Exec(t, `INSERT INTO cdc_relay.destinations (name, url, secrets, settings) VALUES ('a', $1, ARRAY[$2], $3)`,
		server.URL, Secret,
		fmt.Sprintf(`{"allow_private_networks": true, "headers": {"x-region": "us"}, "tls": {"ca_file": %q}}`, both))
	b.Start(t).AwaitLog(t, "serving the portal")
	b.Exec(t, `INSERT INTO outbox_events (payload) VALUES ('{}')`)
	r := <-got
	headers := fmt.Sprint(r.Header["Content-Type"], r.Header["X-Sender"], r.Header["X-Region"])
	if headers != "[application/json] [shop] [us]" || !r.TLS.PeerCertificates[0].Equal(server.Certificate()) {
		t.Errorf("the request has the headers %s, or another certificate", headers)
	}

	_, token, _ := strings.Cut(strings.TrimSpace(b.MustRun(t, "portal", "link", "--tenant", "acme")), "token=")
	request, _ := http.NewRequestWithContext(t.Context(), "GET", "http://"+portal+"/api/v1/portal/session", nil)
	request.Header.Set("Authorization", "Bearer "+token)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	session, _ := io.ReadAll(response.Body)
	want := fmt.Sprintf(`"source_addresses":["203.0.113.7"],"client_certificate":%q`, certificate)
	if !strings.Contains(string(session), want) {
		t.Errorf("the session is %s", session)
	}
}
