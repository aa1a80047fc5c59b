package access

import "slices"

// Role says what a caller may do. The zero value is that of an unknown caller.
type Role string

// The roles. Each of Metrics, Read, Operate and Admin includes those before it. Only Admin includes Links.
const (
	Metrics Role = "metrics"
	Read    Role = "read"
	Operate Role = "operate"
	Admin   Role = "admin"
	Links   Role = "links"

	// Anyone is not a caller's role. It marks the routes that need none.
	Anyone Role = "anyone"
)

// Includes reports whether a caller with role r may do what needs another role.
func (r Role) Includes(needed Role) bool {
	ladder := []Role{Metrics, Read, Operate, Admin}
	switch needed {
	case Anyone:
		return true
	case Links:
		return r == Links || r == Admin
	}
	rank := slices.Index(ladder, needed)
	return rank >= 0 && slices.Index(ladder, r) >= rank
}
