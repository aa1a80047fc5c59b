package webhook

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestURLsAreSentAsWritten(t *testing.T) {
	t.Parallel()
	requested := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		requested <- r.Host + r.RequestURI
	}))
	t.Cleanup(server.Close)
	port := strings.TrimPrefix(server.URL, "http://127.0.0.1")
	options := TransportOptions{AllowPrivateNetworks: true, Resolver: nameServer(t, [4]byte{127, 0, 0, 1})}
	for written, want := range map[string]string{
		"/gruppe%2Fgrün":        "/gruppe%2Fgr%C3%BCn",
		"/a%2fb|c d?e=f|g ü":    "/a%2fb%7Cc%20d?e=f|g%20%C3%BC",
		"//a/../b?discount=5%":  "//a/../b?discount=5%",
		"/ü%2F{id}|?a={id}|#to": "/%C3%BC%2F1%7C?a=1|",
		"#top":                  "/",
	} {
		send(t, optionsWith(t, "http://BÜCHER.example"+port+written, options), "1", 1)
		if got, want := <-requested, "xn--bcher-kva.example"+port+want; got != want {
			t.Errorf("%s is sent as %s, want %s", written, got, want)
		}
	}
}
