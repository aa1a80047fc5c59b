package config

import (
	"testing"
)

// The message doesn't quote the URL.
func TestLoadRejectsInvalidURLs(t *testing.T) {
	t.Parallel()
	refused := []string{
		"", "billing", "ftp://a/", "http://", "http:///path", "http://:80/",
		"http://a/?q=a b", "http://a/a b", "http://a/\tb", "http://a/?a=\x00", "http://a/\x7f",
		"http://a:0/", "http://a:99999/", "http://a:65536/", "http://a:-1/", "http://a:port/", "http://a:/",
		"http://a/#part", "http://a/?a=#", "http://a/%zz",
		"http://a/?a=ü", "http://a..b/", "http://.a/", "http://300.1.1.1/", "http://1.2.3/", "http://[::zz]/", "http://a,b/",
		"http://a{b}/", "http://aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.example.com/",
	}
	for _, text := range refused {
		if checkURL(text) == nil {
			t.Errorf("%q is taken", text)
		}
	}
	taken := []string{
		"http://127.0.0.1:8080/hooks", "https://billing.example.com/hooks?a=%20b&c=d+e", "http://user:p%40ss@a/",
		"http://[::1]:80/", "http://[fe80::1%25eth0]/", "https://a-b_c.example.com.", "https://bücher.example/",
		"https://a/ü", "http://localhost:65535", "https://a/?q={x}",
	}
	for _, text := range taken {
		if problem := checkURL(text); problem != nil {
			t.Errorf("%q is refused: %s", text, problem)
		}
	}
}
