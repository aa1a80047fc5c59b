package webhook

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/test/kit"
)

const proxyPassword = "password-of-the-proxy"

// challenge asks for a login. Like Squid's error page, it quotes the request's credentials.
func challenge(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Proxy-Authenticate", `Basic realm="proxy"`)
	w.WriteHeader(http.StatusProxyAuthRequired)
	login := r.Header.Get("Proxy-Authorization")
	fmt.Fprintln(w, login, url.QueryEscape(login))
}

func TestProxyOwnsA407OnlyIfItAsksForALoginToConnect(t *testing.T) {
	endpoint := httptest.NewTLSServer(http.HandlerFunc(challenge))
	defer endpoint.Close()
	roots := x509.NewCertPool()
	roots.AddCert(endpoint.Certificate())
	options := TransportOptions{
		Connections: 1, ConnectTimeout: 5 * time.Second, AllowPrivateNetworks: true, TLS: &tls.Config{RootCAs: roots},
	}
	deny := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusProxyAuthRequired) }
	reject := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }
	const secure = "https://example.com/hooks" // The test's certificate has this name. Only the proxy sees it.
	for name, c := range map[string]struct {
		proxy         http.HandlerFunc
		url, tokenURL string
		wantStatus    int
		want          outbox.Service
	}{
		"the proxy asks for a login":        {proxy: challenge, url: secure, want: outbox.Proxy},
		"and does so for the token request": {proxy: challenge, url: secure, tokenURL: secure, want: outbox.Proxy},
		"Tinyproxy rejects a wrong login":   {proxy: reject, url: secure, want: outbox.Proxy},
		"the proxy denies the host":         {proxy: deny, url: secure},
		"the endpoint answers in a tunnel":  {proxy: kit.TunnelTo(endpoint), url: secure, wantStatus: 407},
		"the token server does so":          {proxy: kit.TunnelTo(endpoint), url: secure, tokenURL: secure},
		"the endpoint answers directly":     {proxy: challenge, url: endpoint.URL, wantStatus: 407},
		"either answers plain HTTP":         {proxy: challenge, url: "http://example.com/hooks", wantStatus: 407},
	} {
		t.Run(name, func(t *testing.T) {
			proxy := httptest.NewServer(c.proxy)
			defer proxy.Close()
			for _, variable := range []string{"HTTP_PROXY", "HTTPS_PROXY"} {
				t.Setenv(variable, "http://relay:"+proxyPassword+"@"+proxy.Listener.Addr().String())
			}
			t.Setenv("NO_PROXY", "other.example")

			attempts := sendRound(t, c.url, c.tokenURL, options)
			last := attempts[len(attempts)-1]
			if last.CutOffBy != c.want || last.Status != c.wantStatus {
				t.Errorf("the attempt is %+v, want status %d, and cut off by %q", last, c.wantStatus, c.want)
			}
			encoded := strings.Trim(strings.TrimPrefix(BasicAuthorization("relay", proxyPassword), "Basic "), "=")
			if shown := cmp.Or(last.Error, last.Answer); strings.Contains(shown, proxyPassword) ||
				strings.Contains(shown, encoded) {
				t.Errorf("the attempt shows the proxy's password: %s", shown)
			}
		})
	}
}

// sendRound returns the attempts of one round. tokenURL is "" without OAuth 2.
func sendRound(t *testing.T, address, tokenURL string, transport TransportOptions) []outbox.Attempt {
	t.Helper()
	o := optionsWith(t, address, transport)
	o.Timeout = 10 * time.Second
	if tokenURL != "" {
		o.Tokens = NewTokens(TokenOptions{
			URL: tokenURL, ClientID: "relay", Client: &http.Client{Transport: NewTransport(transport)}, Timeout: o.Timeout,
			Now: time.Now,
		})
	}
	round := sender.Round{Event: &outbox.Event{ID: "1", Payload: []byte("{}")}, First: 1, Attempts: 1}
	result, err := NewSender(o).Send(t.Context(), round)
	if err != nil || len(result.Attempts) == 0 {
		t.Fatalf("the round ends with %+v and %v", result, err)
	}
	return result.Attempts
}
