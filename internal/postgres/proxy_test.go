package postgres_test

import (
	"context"
	"io"
	"net"
	"net/url"
	"sync/atomic"
	"testing"
)

// action is what a proxy does with some bytes from the client.
type action int

const (
	passes action = iota
	closes
	fallsSilent // The connection stays open, and the proxy drops all its bytes.
	passesLast  // The connection falls silent afterwards.
)

// proxy returns the URL of a proxy for a database.
func proxy(t *testing.T, database string, decide func([]byte) action) string {
	t.Helper()
	u, err := url.Parse(database)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	address := u.Host
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			if server, err := net.Dial("tcp", address); err == nil {
				var silent atomic.Bool
				// The other connections must end by themselves: PgBouncer 1.18 crashes if a cancel request is cut off.
				context.AfterFunc(t.Context(), func() {
					if silent.Load() {
						server.Close()
					}
				})
				go pass(client, server, &silent, decide)
				go pass(server, client, &silent, func([]byte) action { return passes })
			}
		}
	}()
	u.Host = listener.Addr().String()
	return u.String()
}

func pass(from io.Reader, to io.WriteCloser, silent *atomic.Bool, decide func([]byte) action) {
	for buffer := make([]byte, 1<<16); ; {
		n, err := from.Read(buffer)
		next := decide(buffer[:n])
		switch {
		case silent.Load() && err == nil:
		case silent.Load():
			return
		case err != nil, next == closes:
			to.Close()
			return
		default:
			if next != passes {
				silent.Store(true)
			}
			if next != fallsSilent {
				_, _ = to.Write(buffer[:n]) // The other direction sees the end.
			}
		}
	}
}
