package access

import (
	"cmp"
	"maps"
)

// routes has the least role for each pattern of the admin listener. A form whose buttons need different roles has a
// second entry, with the value of its field action.
var routes = map[string]Role{
	"GET /healthz":        Anyone,
	"GET /readyz":         Anyone,
	"GET /readyz/traffic": Anyone,
	"GET /metrics":        Metrics,
	"GET /debug/pprof/":   Admin,

	"/api/":                                    Read,
	"GET /api/v1/openapi.json":                 Read,
	"GET /api/v1/overview":                     Read,
	"GET /api/v1/samples":                      Read,
	"GET /api/v1/audit":                        Read,
	"GET /api/v1/dead-letters":                 Read,
	"GET /api/v1/dead-letters/tallies":         Read,
	"GET /api/v1/dead-letters/causes":          Read,
	"GET /api/v1/dead-letters/{id}":            Read,
	"POST /api/v1/dead-letters/replay":         Operate,
	"POST /api/v1/dead-letters/discard":        Admin,
	"GET /api/v1/events":                       Read,
	"GET /api/v1/events/{id}":                  Read,
	"GET /api/v1/events/{id}/wait":             Read,
	"GET /api/v1/wait":                         Read,
	"GET /api/v1/event-types":                  Read,
	"GET /api/v1/event-types/openapi.json":     Read,
	"GET /api/v1/destinations":                 Read,
	"GET /api/v1/destinations/{name}":          Read,
	"POST /api/v1/destinations/{name}/test":    Operate,
	"POST /api/v1/destinations/{name}/pause":   Operate,
	"POST /api/v1/destinations/{name}/resume":  Operate,
	"POST /api/v1/destinations":                Admin,
	"PATCH /api/v1/destinations/{name}":        Admin,
	"DELETE /api/v1/destinations/{name}":       Admin,
	"POST /api/v1/destinations/{name}/enable":  Admin,
	"POST /api/v1/destinations/{name}/disable": Admin,
	"POST /api/v1/destinations/{name}/rotate":  Admin,
	"GET /api/v1/checkpoints":                  Read,
	"POST /api/v1/checkpoints":                 Operate,
	"DELETE /api/v1/checkpoints/{name}":        Operate,
	"GET /api/v1/replays":                      Read,
	"GET /api/v1/replays/{id}":                 Read,
	"POST /api/v1/replays":                     Operate,
	"POST /api/v1/replays/{id}/cancel":         Operate,
	"GET /api/v1/inbox":                        Read,
	"GET /api/v1/inbox/{id}":                   Read,
	"POST /api/v1/inbox/retry":                 Operate,
	"POST /api/v1/inbox/replay":                Operate,
	"POST /api/v1/inbox/discard":               Admin,
	"POST /api/v1/portal-links":                Links,
	"POST /api/v1/erasures":                    Admin,

	"GET /static/":                          Anyone,
	"GET /chart/{file}":                     Anyone,
	"GET /sign-in":                          Anyone,
	"POST /sign-in":                         Anyone,
	"POST /sign-out":                        Anyone,
	"/":                                     Read,
	"GET /{$}":                              Read,
	"GET /stream":                           Read,
	"GET /changes":                          Read,
	"GET /audit":                            Read,
	"GET /events":                           Read,
	"GET /deliveries":                       Read,
	"POST /events/request":                  Operate,
	"POST /events/replay":                   Operate,
	"GET /dead-letters":                     Read,
	"GET /dead-letters/confirm":             Read,
	"GET /dead-letters/causes":              Read,
	"GET /dead-letters/{id}":                Read,
	"GET /dead-letters/{id}/payload":        Read,
	"POST /dead-letters/act":                Operate,
	"POST /dead-letters/act?action=discard": Admin,
	"GET /inbox":                            Read,
	"GET /inbox/confirm":                    Read,
	"GET /inbox/{id}":                       Read,
	"GET /inbox/{id}/payload":               Read,
	"POST /inbox/act":                       Operate,
	"POST /inbox/act?action=discard":        Admin,
	"GET /destinations":                     Read,
	"GET /destinations/{name}":              Read,
	"POST /destinations/test":               Operate,
	"POST /destinations/act":                Operate,
	"POST /destinations/add":                Admin,
	"POST /destinations/set":                Admin,
	"POST /destinations/rotate":             Admin,
	"POST /destinations/enable":             Admin,
	"POST /destinations/disable":            Admin,
	"POST /destinations/remove":             Admin,
	"GET /replays":                          Read,
	"GET /replays/{id}":                     Read,
	"POST /replays/plan":                    Operate,
	"POST /replays/estimate":                Operate,
	"POST /replays/start":                   Operate,
	"POST /replays/cancel":                  Operate,
	"POST /checkpoints/save":                Operate,
	"POST /checkpoints/drop":                Operate,
}

// Routes returns the least role for each pattern.
func Routes() map[string]Role { return maps.Clone(routes) }

// Needed returns the least role for a pattern, and the action of its form if it has one. No role includes that of an
// unknown pattern.
func Needed(pattern, action string) Role {
	return cmp.Or(routes[pattern+"?action="+action], routes[pattern])
}
