package sender_test

import (
	"context"
	"net"
	"testing"

	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// Response codes of DNS.
const (
	noError       = 0
	serverFailure = 2
	noSuchName    = 3
)

// resolverWith returns a resolver whose server answers without records: with one code for the root, and with another
// for all names.
func resolverWith(t *testing.T, root, names byte) *net.Resolver {
	t.Helper()
	server, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	go func() {
		const question = 12 // the length of the header
		for message := make([]byte, 1500); ; {
			n, client, err := server.ReadFrom(message)
			if err != nil {
				return
			}
			code := names
			if message[question] == 0 {
				code = root
			}
			message[2], message[3] = 0x81, 0x80|code // a response, with recursion
			_, _ = server.WriteTo(message[:n], client)
		}
	}()
	return &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("udp", server.LocalAddr().String())
	}}
}

func TestResolverOwnsAFailureOnlyIfItAnswersForNoName(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		root, names byte
		want        outbox.Service
	}{
		"the name doesn't exist":           {noError, noSuchName, ""},
		"the customer's name servers fail": {noError, serverFailure, ""},
		"the resolver fails":               {serverFailure, serverFailure, outbox.Resolver},
	} {
		s := sender.Surroundings{Resolver: resolverWith(t, c.root, c.names)}
		_, err := s.Resolver.LookupHost(t.Context(), "customer.example.")
		if got := s.Unreachable(t.Context(), err); got != c.want {
			t.Errorf("%s: the error %v is blamed on %q, want %q", name, err, got, c.want)
		}
	}
}

func TestProxyOwnsATimeOutOnlyIfItAcceptsNoConnection(t *testing.T) {
	t.Parallel()
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer proxy.Close()
	for address, want := range map[string]outbox.Service{proxy.Addr().String(): "", ports.Free(t): outbox.Proxy} {
		s := sender.Surroundings{Proxy: address}
		if got := s.Unreachable(t.Context(), context.DeadlineExceeded); got != want {
			t.Errorf("a time-out is blamed on %q, want %q", got, want)
		}
	}
}
