package admin

import (
	"cmp"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/operator/status"
)

// apiPatience is how long a request of the API searches for events, or waits for a count of the delivery log.
const apiPatience = 10 * time.Second

// overview has all destinations, unless the request has a limit.
func (a *api) overview(r *request) (any, error) {
	o, err := a.redacted.Overview(r.Context(), apiPatience)
	slices.SortFunc(o.Destinations, func(a, b status.Destination) int { return cmp.Compare(a.Name, b.Name) })
	part := partOf(r, o.Destinations, len(o.Destinations), func(d status.Destination) any { return d.Name })
	o.Destinations = part.Items
	return struct {
		status.Overview
		Next any `json:"next,omitempty"`
	}{o, part.Next}, cmp.Or(err, r.err)
}

func (a *api) samples(r *request) (any, error) {
	samples, err := a.Ops.Samples(r.Context(), cmp.Or(r.time("since"), a.Now().Add(-time.Hour)))
	part := partOf(r, samples, len(samples), func(s status.Sample) any { return s.At.UTC().Format(time.RFC3339Nano) })
	return part, cmp.Or(err, r.err)
}
