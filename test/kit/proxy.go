package kit

import (
	"context"
	"io"
	"net"
	"net/url"
	"testing"
)

// Proxy returns a URL that leads through a proxy to the server of the given one. It accepts connections until ctx ends.
// serve gets each, and the address of the server. The connection is closed when serve returns.
func Proxy(ctx context.Context, target string, serve func(client net.Conn, address string)) (string, error) {
	u, err := url.Parse(target)
	if err != nil {
		return "", err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { listener.Close() })
	address := u.Host
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go func() {
				defer client.Close()
				serve(client, address)
			}()
		}
	}()
	u.Host = listener.Addr().String()
	return u.String(), nil
}

// ProxyReplies returns the URL of a Proxy for one test. It passes on a client's requests unchanged, and forward copies
// the server's replies. The connection ends when forward returns.
func ProxyReplies(t testing.TB, target string, forward func(client io.Writer, server io.Reader)) string {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background()) // The test's context would end before its other cleanups.
	t.Cleanup(cancel)
	proxied, err := Proxy(ctx, target, func(client net.Conn, address string) {
		server, err := net.Dial("tcp", address)
		if err != nil {
			return
		}
		go func() {
			defer server.Close()
			_, _ = io.Copy(server, client)
		}()
		forward(client, server)
	})
	if err != nil {
		t.Fatal(err)
	}
	return proxied
}
