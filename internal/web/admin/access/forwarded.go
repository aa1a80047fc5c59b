package access

import (
	"cmp"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"strings"
	"time"
)

// Any client can send the headers of this file. They only shape the response to that client, and grant nothing.

var plainPath = regexp.MustCompile(`^(/[\w~-][\w.~-]*)+$`)

// Prefix returns the path below which a proxy says that it serves this site, such as /relay; "" if there is none.
func Prefix(r *http.Request) string {
	return plainPath.FindString(strings.TrimSuffix(r.Header.Get("X-Forwarded-Prefix"), "/"))
}

// IsEncrypted reports whether the browser uses TLS, to this process or to a proxy before it.
func IsEncrypted(r *http.Request) bool {
	return r.TLS != nil || strings.EqualFold(r.Header.Get("X-Forwarded-Proto"), "https")
}

// SetCookie sets a cookie that no script and no other site can use. An age of 0 deletes it.
func SetCookie(w http.ResponseWriter, r *http.Request, name, value string, age time.Duration) {
	http.SetCookie(w, &http.Cookie{
		Name: name, Value: value, Path: cmp.Or(Prefix(r), "/"), MaxAge: cmp.Or(int(age/time.Second), -1),
		HttpOnly: true, Secure: IsEncrypted(r), SameSite: http.SameSiteStrictMode,
	})
}

// addressOf returns the other end of a request's connection.
func addressOf(r *http.Request) netip.Addr {
	ip, _ := netip.ParseAddr(hostOf(r.RemoteAddr)) // No network contains the zero value.
	return ip.Unmap().WithZone("")
}

// hostOf removes the port from an address.
func hostOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}
