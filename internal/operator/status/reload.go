package status

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// A reload goes through the table instances:
//
//	RequestReloads ─► reload_requested_at ─► Pulse.ReloadRequestedAt ─► the process reloads ─► Live.Reloads
//
// The notification only makes the process save its next heartbeat early.

// ReloadTopic is the topic of that notification.
const ReloadTopic = "reload"

// ReloadAnswer is what a process has done at the latest request.
type ReloadAnswer struct {
	RequestedAt time.Time `json:"requested_at,omitzero"` // zero before the first request
	Applied     []string  `json:"applied_keys,omitempty"`
	NeedRestart []string  `json:"restart_keys,omitempty"`
	Error       string    `json:"error,omitempty"` // why the process has refused its file
	Hint        string    `json:"hint,omitempty"`
}

const requestReloads = `WITH asked AS (UPDATE {schema}.instances SET reload_requested_at = now()
		WHERE seen_at > now() - make_interval(secs => $1) RETURNING *)
	SELECT id, host, version, started_at, seen_at, state, reason, live, now() AS at
	FROM asked, pg_notify($2, $3) ORDER BY started_at, id`

// RequestReloads asks each running process to reload. It returns these processes, and the time of the request.
func (r *Reader) RequestReloads(ctx context.Context) (asked []Instance, at time.Time, _ error) {
	type request struct {
		Instance
		At time.Time
	}
	requests, err := postgres.Select(ctx, r.o.Pool, "ask the processes to reload", pgx.RowToStructByName[request],
		r.o.Provision.Expand(requestReloads),
		InstanceTimeout.Seconds(), postgres.Channel, r.o.Provision.Schema+"."+ReloadTopic)
	for _, one := range requests {
		asked, at = append(asked, one.Instance), one.At
	}
	return asked, at, err
}
