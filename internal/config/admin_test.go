package config

import (
	"strings"
	"testing"
)

func TestAdminCredentialsAreChecked(t *testing.T) {
	t.Parallel()
	const token = "{ name: a, role: read, token: 0123456789abcdef }"
	const proxy = "networks: [ 10.0.0.0/24 ], user_header: X-User"
	for keys, want := range map[string]string{
		"tokens: [ " + token + " ]":                               "",
		"read_token: fedcba9876543210, tokens: [ " + token + " ]": "",
		"proxy: { " + proxy + `, groups: { "*": read } }`:         "",
		"redact: []": "admin.token: is empty",
		"tokens: [ { name: a, role: root, token: x } ]":         `admin.tokens[0].role: is "root"`,
		"tokens: [ { name: a, role: read } ]":                   "admin.tokens[0].token: is empty",
		"tokens: [ { role: read, token: x } ]":                  "admin.tokens[0].name: is empty",
		"tokens: [ " + token + ", " + token + " ]":              "admin.tokens[1].name: is that of an earlier token",
		"token: 0123456789abcdef, tokens: [ " + token + " ]":    "admin.tokens[0].token: is the same as admin.token",
		"proxy: { " + proxy + " }":                              "admin.proxy.groups: is empty",
		"proxy: { " + proxy + ", groups: { sre: admin } }":      "admin.proxy.groups_header",
		`proxy: { user_header: X-User, groups: { "*": read } }`: "admin.proxy.networks: is empty",
		"proxy: { networks: [ 0.0.0.0/0 ] }":                    "has all addresses",
	} {
		_, err := load(t, minimal+`admin: { listen: ":9090", `+keys+" }")
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", keys, err, want)
		}
	}
}
