package access

import (
	"cmp"
	"fmt"
	"strings"
)

// Caller is who makes a request.
type Caller struct {
	Role       Role
	Name       string
	IsVerified bool   // Name is that of a token, or comes from the proxy. Otherwise the caller has typed it.
	IsRejected bool   // The caller has no role, and has sent a wrong token or a forged session.
	From       string // the remote address

	via     string // the credential, as the audit log names it
	token   *Token // nil unless a token has granted the role
	session string // the value of the session's cookie
}

// MayOperate reports whether the pages offer actions such as retry and pause.
func (c Caller) MayOperate() bool { return c.Role.Includes(Operate) }

// IsAdmin reports whether the pages also offer to discard events and to change destinations.
func (c Caller) IsAdmin() bool { return c.Role.Includes(Admin) }

// MaySignOut reports whether the caller has signed in with a token.
func (c Caller) MaySignOut() bool { return c.token != nil }

// Actor returns the caller's name in the audit log, as in "ada (proxy, 10.0.0.7)".
func (c Caller) Actor() string { return c.Name + " (" + c.via + ", " + c.From + ")" }

// Credential identifies the caller's token by its secret, or else the user of the proxy. It must not be shown.
func (c Caller) Credential() string {
	if c.token != nil {
		return "token " + c.token.Secret
	}
	return c.via + " " + c.Name
}

// unnamedCredential is the via of a caller whose credential has no name. It stands for the admin listener.
const unnamedCredential = "admin"

// holder returns the caller that has a token. typed is the name that it has given, if any. Without one, the holder of
// an unnamed token is called by how it has sent the token.
func holder(t *Token, typed, how string) Caller {
	c := Caller{Role: t.Role, Name: typed, via: "token " + t.Name, token: t}
	switch {
	case t.Unnamed:
		c.Name, c.via = cmp.Or(typed, how), unnamedCredential
	case typed == "" || typed == t.Name:
		c.Name, c.IsVerified, c.via = t.Name, true, "token"
	}
	return c
}

// cleanName makes a name fit for the audit log.
func cleanName(name string) string {
	name = strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return -1
		}
		return r
	}, strings.ToValidUTF8(name, ""))
	return strings.TrimSpace(fmt.Sprintf("%.100s", name))
}
