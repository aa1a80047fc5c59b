package webhook

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
)

func TestG9GuardClassifiesAddresses(t *testing.T) {
	t.Parallel()
	denying := guard{allowPrivate: true, denied: []netip.Prefix{
		netip.MustParsePrefix("10.20.0.0/16"), netip.MustParsePrefix("fe80::/10"),
	}}
	for name, c := range map[string]struct {
		guard     guard
		want      error
		addresses string
	}{
		"private IPv4": {guard{}, ErrPrivateNetwork, "127.0.0.1 10.0.0.1 172.16.0.1 192.168.1.1 100.64.0.1 0.0.0.0"},
		"private IPv6": {guard{}, ErrPrivateNetwork, ":: ::1 fd00::1 fe80::1%eth0 ::ffff:10.0.0.1 2002:a00:1::1"},
		"cloud hosts":  {guard{}, ErrPrivateNetwork, "169.254.169.254 168.63.129.16 ::ffff:168.63.129.16 192.0.0.192"},
		"NAT64":        {guard{}, ErrPrivateNetwork, "64:ff9b::a00:1 64:ff9b:1::a00:1"},
		"NAT64 with a network's prefix": {guard{}, ErrPrivateNetwork, `2a00:1:c0a8:102:: 2a00:1:2c0:a801:2::
			2a00:1:2:c0a8:1:200:: 2a00:1:2:3c0:a8:102:: 2a00:1:2:3:c0:a801:200:0 2a00:1:2:3::192.168.1.2
			2a00:1::169.254.169.254 2a00:1::168.63.129.16`},
		"public": {guard{}, nil, `8.8.8.8 168.63.129.17 2606:4700::6810:84e5 2a00:1450:4001:80b::200e
			2a01:4f8:a00:1::1 2600:1f18:1:2:9c3d:4:a00:1`},
		"denied":     {denying, ErrDeniedNetwork, "10.20.0.1 ::ffff:10.20.0.1 64:ff9b::10.20.0.1 fe80::1%eth0 0.0.0.0"},
		"not denied": {denying, nil, "10.21.0.1 127.0.0.1 ::1 8.8.8.8"},
	} {
		for address := range strings.FieldsSeq(c.addresses) {
			if err := c.guard.check(netip.MustParseAddr(address)); !errors.Is(err, c.want) {
				t.Errorf("%s: %s: got %v, want %v", name, address, err, c.want)
			}
		}
	}
}

func TestG9TargetGuardClassifiesHosts(t *testing.T) {
	t.Parallel()
	public, private := netip.MustParseAddr("8.8.8.8"), netip.MustParseAddr("10.0.0.1")
	names := map[string][]netip.Addr{"public.example": {public}, "mixed.example": {public, private}}
	lookups := 0
	targets := &targetGuard{lookup: func(_ context.Context, _, host string) ([]netip.Addr, error) {
		lookups++
		if names[host] == nil {
			return nil, errors.New("no such host")
		}
		return names[host], nil
	}}
	for host, allowed := range map[string]bool{
		"public.example": true, "unknown.example": true, "8.8.8.8": true, "MIXED.example": false, "10.0.0.1": false,
		"10.0.0.1.": false, "１０.0.0.1": false, "fd00::1": false, "127.1": false, "2130706433": false,
		"0x7F000001": false, "app.localhost": false,
	} {
		for range 2 {
			if err := targets.check(host); (err == nil) != allowed {
				t.Errorf("%s: got %v, want allowed = %t", host, err, allowed)
			}
		}
	}
	if lookups != 3 {
		t.Errorf("%d lookups for 3 names", lookups)
	}
}

func TestG9TargetsBehindAProxyAreChecked(t *testing.T) {
	var requests atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
	t.Cleanup(proxy.Close)
	t.Setenv("HTTP_PROXY", proxy.URL)
	t.Setenv("NO_PROXY", "other.example")
	named := strings.Replace(proxy.URL, "127.0.0.1", "receiver.localhost", 1)
	loopback := []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")}
	for name, c := range map[string]struct {
		url     string
		options TransportOptions
		want    error
	}{
		"private target":   {named, TransportOptions{}, ErrPrivateNetwork},
		"the proxy itself": {proxy.URL, TransportOptions{}, ErrPrivateNetwork},
		"denied target":    {named, TransportOptions{AllowPrivateNetworks: true, DeniedNetworks: loopback}, ErrDeniedNetwork},
		"public target": {
			strings.Replace(named, "localhost", "example", 1),
			TransportOptions{Resolver: nameServer(t, [4]byte{127, 0, 0, 1}), public: loopback},
			nil,
		},
	} {
		if err := get(t, c.options, c.url); !errors.Is(err, c.want) {
			t.Errorf("%s: the transport returns %v, want %v", name, err, c.want)
		}
		attempt := send(t, optionsWith(t, c.url, c.options), "1", 1).Attempts[0]
		if c.want == nil && attempt.Error != "" || c.want != nil && !strings.Contains(attempt.Error, c.want.Error()) {
			t.Errorf("%s: the sender records %q, want %v", name, attempt.Error, c.want)
		}
	}
	if got := requests.Load(); got != 2 {
		t.Errorf("the proxy got %d requests, want the 2 for the public target", got)
	}
}
