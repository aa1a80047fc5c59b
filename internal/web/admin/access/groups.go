package access

import (
	"cmp"
	"net/http"
	"strings"
)

// groupsOf returns the groups that the proxy names for a user.
func (p Proxy) groupsOf(r *http.Request) (groups []string) {
	separator := cmp.Or(p.GroupsSeparator, ",")
	for _, line := range r.Header.Values(p.GroupsHeader) {
		parts := strings.Split(line, separator)
		if separator == "," {
			parts = append(parts, distinguishedNames(parts)...)
		}
		for _, part := range parts {
			groups = append(groups, strings.TrimSpace(part))
		}
	}
	return groups
}

// distinguishedNames joins the names of LDAP groups that were split at their commas. A name ends with its last dc=, or
// with the list: cn=ops,dc=example,dc=com,cn=all,dc=example,dc=com has two names. The end of a name doesn't count by
// itself, so cn=guests,cn=ops,dc=com is not the group cn=ops,dc=com.
func distinguishedNames(parts []string) (names []string) {
	isEscaped := func(i int) bool { return strings.HasSuffix(parts[i], `\`) } // The comma after it is part of a value.
	isDomain := func(i int) bool {
		return strings.HasPrefix(strings.ToLower(strings.TrimSpace(parts[i])), "dc=") && (i == 0 || !isEscaped(i-1))
	}
	start := 0
	for i, part := range parts {
		isPlain := i == start && !strings.Contains(part, "=")
		if isPlain || i == len(parts)-1 || isDomain(i) && !isEscaped(i) && !isDomain(i+1) {
			names, start = append(names, strings.Join(parts[start:i+1], ",")), i+1
		}
	}
	return names
}
