package httpclient

import (
	"bufio"
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
)

func TestUnrequestedResponseIsNotLogged(t *testing.T) {
	var all, shown strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(io.MultiWriter(&all, WithoutResponses(&shown)))
	synctest.Test(t, func(t *testing.T) {
		own, server := net.Pipe()
		go func() {
			_, _ = http.ReadRequest(bufio.NewReader(server))
			_, _ = io.WriteString(server, "HTTP/1.1 204 No Content\r\n\r\nthe secret")
		}()
		dial := func(context.Context, string, string) (net.Conn, error) { return own, nil }
		client := http.Client{Transport: New(&http.Transport{DialContext: dial}, Options{})}
		if _, err := client.Get("http://receiver.example"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
	})
	log.Print("another entry")
	if !strings.Contains(all.String(), "the secret") {
		t.Error("net/http no longer logs the response, so the filter can go")
	}
	if got := shown.String(); strings.Contains(got, "the secret") || !strings.Contains(got, "another entry") {
		t.Errorf("the log has %q, want only the other entry", got)
	}
}
