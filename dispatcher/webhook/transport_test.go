package webhook

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/cdc-relay/cdc-relay/internal/lib/httpclient"
)

// nameServer answers every A question with the next of the given addresses, the
// last one for ever.
func nameServer(t *testing.T, answers ...[4]byte) *net.Resolver {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	var asked atomic.Int64
	go func() {
		buffer := make([]byte, 1500)
		for {
			n, from, err := conn.ReadFrom(buffer)
			if err != nil {
				return
			}
			var m dnsmessage.Message
			if m.Unpack(buffer[:n]) != nil || len(m.Questions) != 1 {
				continue
			}
			m.Response = true
			m.Additionals = nil
			if q := m.Questions[0]; q.Type == dnsmessage.TypeA {
				i := min(int(asked.Add(1)), len(answers)) - 1
				m.Answers = []dnsmessage.Resource{{
					Header: dnsmessage.ResourceHeader{Name: q.Name, Type: q.Type, Class: q.Class},
					Body:   &dnsmessage.AResource{A: answers[i]},
				}}
			}
			if packed, err := m.Pack(); err == nil {
				conn.WriteTo(packed, from)
			}
		}
	}()
	dialer := net.Dialer{}
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return dialer.DialContext(ctx, "udp", conn.LocalAddr().String())
	}}
}

// get makes one request on a connection of its own.
func get(t *testing.T, o TransportOptions, url string) error {
	t.Helper()
	o.ConnectTimeout = time.Minute
	transport := NewTransport(o)
	defer transport.CloseIdleConnections()
	response, err := (&http.Client{Transport: transport}).Get(url)
	if err == nil {
		response.Body.Close()
	}
	return err
}

// TestG9PrivateAddressesAreRefused, whether they stand in the URL or a name
// resolves to them.
func TestG9PrivateAddressesAreRefused(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	options := TransportOptions{Resolver: nameServer(t, [4]byte{127, 0, 0, 1})}
	for _, host := range []string{"127.0.0.1", "[::ffff:127.0.0.1]", "receiver.example"} {
		if err := get(t, options, strings.Replace(server.URL, "127.0.0.1", host, 1)); !errors.Is(err, ErrPrivateNetwork) {
			t.Errorf("%s: %v", host, err)
		}
	}
}

// TestG9NameThatChangesItsAnswer: a name that was public at the first look-up and
// is private at the next is refused then.
func TestG9NameThatChangesItsAnswer(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	_, port, err := net.SplitHostPort(server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.2:"+port)
	if err != nil {
		t.Fatalf("the whole of 127.0.0.0/8 should be loopback: %v", err)
	}
	go http.Serve(listener, http.NotFoundHandler())
	t.Cleanup(func() { listener.Close() })
	options := TransportOptions{
		Resolver: nameServer(t, [4]byte{127, 0, 0, 2}, [4]byte{127, 0, 0, 1}),
		public:   []netip.Prefix{netip.MustParsePrefix("127.0.0.2/32")},
	}
	url := "http://receiver.example:" + port + "/"
	if err := get(t, options, url); err != nil {
		t.Errorf("the first look-up gives an address that counts as public: %v", err)
	}
	if err := get(t, options, url); !errors.Is(err, ErrPrivateNetwork) {
		t.Errorf("the second look-up gives a private address: %v", err)
	}
}

func TestPrivateAddressesCanBeAllowed(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	if err := get(t, TransportOptions{AllowPrivateNetworks: true}, server.URL); err != nil {
		t.Error(err)
	}
}

func TestOldTLSIsRefused(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.TLS = &tls.Config{MaxVersion: tls.VersionTLS11, MinVersion: tls.VersionTLS10}
	server.StartTLS()
	t.Cleanup(server.Close)
	roots := server.Client().Transport.(*http.Transport).TLSClientConfig
	if err := get(t, TransportOptions{AllowPrivateNetworks: true, TLS: roots.Clone()}, server.URL); err == nil {
		t.Error("TLS 1.1 is accepted")
	}
}

// TestNameThatMoves: under constant load a name that leads to another machine by now is
// followed once the connections are old.
func TestNameThatMoves(t *testing.T) {
	t.Parallel()
	var old, fresh atomic.Int64
	first, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_, port, err := net.SplitHostPort(first.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	second, err := net.Listen("tcp", "127.0.0.2:"+port)
	if err != nil {
		t.Fatal(err)
	}
	for listener, came := range map[net.Listener]*atomic.Int64{first: &old, second: &fresh} {
		server := &httptest.Server{
			Listener: listener,
			Config:   &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { came.Add(1) })},
		}
		server.Start()
		t.Cleanup(server.Close)
	}
	now := time.Unix(0, 0)
	transport := httpclient.New(NewTransport(TransportOptions{
		Connections: 2, ConnectTimeout: 5 * time.Second, AllowPrivateNetworks: true,
		Resolver: nameServer(t, [4]byte{127, 0, 0, 1}, [4]byte{127, 0, 0, 2}),
	}), httpclient.Options{MaxAge: 5 * time.Minute, Now: func() time.Time { return now }})
	defer transport.CloseIdleConnections()
	for range 12 {
		send(t, optionsBy(t, "http://moves.example:"+port+"/", transport), "1", 1)
		now = now.Add(time.Minute)
	}
	if old.Load() != 5 || fresh.Load() != 7 {
		t.Errorf("%d requests reached the old place, %d the new one", old.Load(), fresh.Load())
	}
}

// Only a lookup's own error lets the sender test the resolver, instead of blaming the receiver.
func TestTimeoutDuringALookupNamesTheLookup(t *testing.T) {
	t.Parallel()
	silent, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	resolver := &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("udp", silent.LocalAddr().String())
	}}
	transport := httpclient.Wrap(NewTransport(TransportOptions{ConnectTimeout: time.Minute, Resolver: resolver}))
	_, err = (&http.Client{Transport: transport}).Do(requestWithin(t, 50*time.Millisecond, "http://receiver.example"))
	if lookup, ok := errors.AsType[*net.DNSError](err); !ok || !lookup.IsTimeout {
		t.Errorf("got %v, want the time-out of a lookup", err)
	}
}

func requestWithin(t *testing.T, timeout time.Duration, url string) *http.Request {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	return request
}
