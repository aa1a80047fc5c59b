package httpclient

import (
	"crypto/tls"
	"io"
	"net/http"
	"testing"

	"golang.org/x/net/http2"

	"github.com/cdc-relay/cdc-relay/test/receivers"
)

func get(t *testing.T, transport http.RoundTripper, url string) *http.Response {
	t.Helper()
	response, err := (&http.Client{Transport: transport}).Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body)
	return response
}

func TestFurtherConnectionResumesTheSessionOfAClientWithoutACertificate(t *testing.T) {
	r := receivers.Start(t, receivers.TLS, func(http.ResponseWriter, *http.Request) {})
	for want, certificates := range map[bool][]tls.Certificate{true: nil, false: {{}}} {
		config := r.TLS.Clone()
		config.Certificates = certificates
		transport := Wrap(&http.Transport{TLSClientConfig: config, DisableKeepAlives: true})
		get(t, transport, r.URL)
		if got := get(t, transport, r.URL).TLS.DidResume; got != want {
			t.Errorf("with %d certificates, resumed is %t", len(certificates), got)
		}
	}
}

// A program that imports the package inbox brings its own transport.
func TestTransportKeepsItsProtocol(t *testing.T) {
	r := receivers.Start(t, receivers.HTTP2, func(http.ResponseWriter, *http.Request) {})
	for name, c := range map[string]struct {
		configure func(*http.Transport)
		want      int
	}{
		"own TLS settings": {func(*http.Transport) {}, 1},
		"forced":           {func(base *http.Transport) { base.ForceAttemptHTTP2 = true }, 2},
		//lint:ignore SA1019 Older programs still call it.
		"by x/net": {func(base *http.Transport) { _ = http2.ConfigureTransport(base) }, 2},
	} {
		base := &http.Transport{TLSClientConfig: r.TLS.Clone()}
		c.configure(base)
		if got := get(t, Wrap(base), r.URL).ProtoMajor; got != c.want {
			t.Errorf("%s: HTTP/%d, want HTTP/%d", name, got, c.want)
		}
	}
}
