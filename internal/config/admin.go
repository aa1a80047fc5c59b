package config

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"unicode/utf8"

	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/lib/redact"
	"github.com/cdc-relay/cdc-relay/internal/web/admin/access"
)

// Admin configures the admin listener: probes, metrics, the API and the admin page.
type Admin struct {
	// Address to listen on, as in 127.0.0.1:9090; empty for none. Any address other than loopback requires a token or a
	// proxy that signs users in. Without either, every local user has the role admin.
	Listen string `yaml:"listen"`
	// Token with the role admin. A short token can be guessed, so generate one with openssl rand -hex 32.
	Token string `yaml:"token" secret:"guard"`
	// File to read token from.
	TokenFile string `yaml:"token_file" secret:"guard"`
	// Token with the role read. It can't be the only credential.
	ReadToken string `yaml:"read_token" secret:"guard"`
	// File to read read_token from.
	ReadTokenFile string `yaml:"read_token_file" secret:"guard"`
	// JSON paths that the page and the API hide in payloads, as in $.customer.email.
	Redact []string `yaml:"redact"`
	// Tokens with a name and a role: one for each program or person.
	Tokens []AdminToken `yaml:"tokens"`
	// Sign-in by your company's proxy. It is off unless you list networks.
	Proxy AdminProxy `yaml:"proxy"`
}

// AdminToken is a named token of the admin listener.
type AdminToken struct {
	// The holder's name in the audit log.
	Name string `yaml:"name"`
	// What the holder may do: metrics, links, read, operate or admin.
	Role string `yaml:"role"`
	// The secret. Generate it with openssl rand -hex 32.
	Token string `yaml:"token" secret:"guard"`
	// File to read token from.
	TokenFile string `yaml:"token_file" secret:"guard"`
}

// AdminProxy is a reverse proxy that signs users in.
type AdminProxy struct {
	// The addresses that the proxy connects from, as in 10.0.3.0/28. Any client there can claim to be any user.
	Networks []string `yaml:"networks"`
	// The header with the user's name. The proxy must replace the client's value.
	UserHeader string `yaml:"user_header"`
	// The header with the user's groups. The proxy must replace or remove the client's value.
	GroupsHeader string `yaml:"groups_header"`
	// The text between two groups in that header, such as "|" or ";". Empty means a comma, which also works for LDAP
	// names such as cn=ops,dc=example,dc=com.
	GroupsSeparator string `yaml:"groups_separator"`
	// The role of each group: read, operate or admin. Every user is in the group "*".
	Groups map[string]string `yaml:"groups"`
}

// Credentials returns the tokens and the proxy of a valid config.
func (a Admin) Credentials() access.Credentials {
	p := a.Proxy
	c := access.Credentials{Proxy: access.Proxy{
		Networks: prefixes(p.Networks), UserHeader: p.UserHeader, GroupsHeader: p.GroupsHeader,
		GroupsSeparator: p.GroupsSeparator, Groups: make(map[string]access.Role),
	}}
	for group, role := range p.Groups {
		c.Proxy.Groups[group] = access.Role(role)
	}
	for _, t := range a.allTokens() {
		c.Tokens = append(c.Tokens, t.Token)
	}
	return c
}

// isOpen reports whether the config turns authentication off. read_token alone doesn't turn it on.
func (a Admin) isOpen() bool {
	return a.Token == "" && len(a.Tokens) == 0 && len(a.Proxy.Networks) == 0
}

// keyedToken is a token with the key of its secret.
type keyedToken struct {
	key string
	access.Token
}

// The names of admin.token and admin.read_token. No other token can have a colon in its name.
const (
	adminTokenName = "admin:token"
	readTokenName  = "admin:read_token"
)

func (a Admin) allTokens() []keyedToken {
	all := []keyedToken{
		{"admin.token", access.Token{Name: adminTokenName, Role: access.Admin, Secret: a.Token, Unnamed: true}},
		{"admin.read_token", access.Token{Name: readTokenName, Role: access.Read, Secret: a.ReadToken, Unnamed: true}},
	}
	for i, t := range a.Tokens {
		token := access.Token{Name: t.Name, Role: access.Role(t.Role), Secret: t.Token}
		all = append(all, keyedToken{indexed("admin.tokens", i) + ".token", token})
	}
	return slices.DeleteFunc(all, func(t keyedToken) bool { return t.Secret == "" })
}

var (
	tokenName  = regexp.MustCompile(`^[\pL\pN_@.+-]+$`)
	headerName = regexp.MustCompile(`^[\w-]+$`)
)

func (c *Config) checkAdmin(top checker) {
	a, v := c.Admin, top.in("admin")
	if a.Listen == "" {
		return
	}
	for i, t := range a.Tokens {
		v := v.in(indexed("tokens", i))
		t.check(v)
		isTaken := slices.ContainsFunc(a.Tokens[:i], func(other AdminToken) bool { return other.Name == t.Name })
		v.rejectIf(isTaken, "name", "is that of an earlier token")
	}
	keys := make(map[string]string)
	for _, t := range a.allTokens() {
		secret := parse.Unquote(t.Secret)
		top.rejectIf(keys[secret] != "", t.key, "is the same as %s", keys[secret])
		keys[secret] = t.key
	}
	a.Proxy.check(v.in("proxy"))
	host, _, err := net.SplitHostPort(a.Listen)
	v.rejectIf(err != nil, "listen", "is not host:port")
	v.rejectIf(a.isOpen() && !access.IsLoopback(host), "token",
		"is empty, and admin.listen is not a loopback address; generate a token with openssl rand -hex 32")
	v.rejectIf(a.isOpen() && a.ReadToken != "", "read_token",
		"is set while admin.token is empty, which turns authentication off")
	v.noError("redact", errorOf(redact.New(a.Redact)))
}

func (t AdminToken) check(v checker) {
	v.notEmpty("name", t.Name)
	v.rejectIf(!tokenName.MatchString(t.Name) || utf8.RuneCountInString(t.Name) > 100, "name",
		"may have up to 100 letters, digits and any of _@.+-")
	v.oneOf("role", t.Role, "metrics", "links", "read", "operate", "admin")
	v.rejectIf(t.Token == "", "token", "is empty; set it, or token_file")
}

func (p AdminProxy) check(v checker) {
	if len(p.Networks)+len(p.Groups) == 0 && p.UserHeader+p.GroupsHeader == "" {
		return
	}
	v.rejectIf(len(p.Networks) == 0, "networks", "is empty; list the addresses that the proxy connects from")
	v.networks("networks", p.Networks)
	hasAll := slices.ContainsFunc(prefixes(p.Networks), func(n netip.Prefix) bool { return n.Bits() == 0 })
	v.rejectIf(hasAll, "networks", "has all addresses, so anyone could claim to be any user")
	v.rejectIf(!headerName.MatchString(p.UserHeader), "user_header", "must be a header's name, such as X-Forwarded-Email")
	v.rejectIf(len(p.Groups) == 0, "groups", `is empty; give a role to a group, or to "*" for all users`)
	for _, group := range slices.Sorted(maps.Keys(p.Groups)) {
		v.oneOf("groups."+group, p.Groups[group], "read", "operate", "admin")
		v.rejectIf(group != "*" && !headerName.MatchString(p.GroupsHeader), "groups_header",
			"must be a header's name, such as X-Forwarded-Groups")
	}
}

// minTokenLength is the number of characters that a random token needs to resist guessing.
const minTokenLength = 16

// warnAboutTokens warns about tokens of the admin listener that can be guessed.
func (c *Config) warnAboutTokens(src origin) {
	for _, t := range c.Admin.allTokens() {
		if n := len([]rune(t.Secret)); c.Admin.Listen != "" && n < minTokenLength {
			src.Warn(t.key, fmt.Sprintf("has %d characters and can be guessed", n), "use the output of `openssl rand -hex 32`")
		}
	}
}
