package webhook

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"unicode/utf8"

	"github.com/cdc-relay/cdc-relay/internal/lib/httpclient"
)

// FuzzResponse answers a first request with any bytes, and closes the connection. The sender must record a text that
// Postgres can store, and give the next request its own response.
func FuzzResponse(f *testing.F) {
	const accepted = "HTTP/1.1 202 Accepted\r\nContent-Length: 2\r\n\r\nok"
	for _, response := range []string{
		accepted, accepted + accepted, "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.0 204 \r\n\r\n", "HTTP/1.1 101 Up\r\n\r\n",
		"HTTP/1.1 429 No\r\nRetry-After: 7.5\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n\xff\r\n0\r\nA: b\r\n\r\n", "",
		"HTTP/1.1 302 Found\r\nLocation: http://%\xff\r\n\r\n",
	} {
		f.Add([]byte(response))
	}
	f.Fuzz(func(t *testing.T, first []byte) {
		serve := func(server net.Conn) {
			defer server.Close()
			request, err := http.ReadRequest(bufio.NewReader(server))
			if err != nil {
				return
			}
			if _, _ = io.Copy(io.Discard, request.Body); request.Header.Get("Idempotency-Key") == "first" {
				server.Write(first)
			} else {
				io.WriteString(server, accepted)
			}
		}
		transport := httpclient.New(&http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			own, server := net.Pipe()
			go serve(server)
			return own, nil
		}}, httpclient.Options{})
		defer transport.CloseIdleConnections()
		o := optionsBy(t, "http://receiver.example", transport)
		if a := send(t, o, "first", 1).Attempts[0]; !utf8.ValidString(a.Answer + a.Error + a.Location) {
			t.Errorf("the attempt is recorded as %+v", a)
		}
		transport.CloseIdleConnections() // Unrequested bytes could still cross the next request.
		if got := outcomeOf(send(t, o, "second", 1)); got != "202 ok" {
			t.Errorf("the next request gets %s", got)
		}
	})
}
