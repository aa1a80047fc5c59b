package upgrade

import (
	"slices"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/kit"
)

// wantRequests checks the paths and bodies of the requests since its last call, in any order.
func wantRequests(t *testing.T, r *kit.Receiver, want ...string) {
	t.Helper()
	var got []string
	for _, request := range r.Requests() {
		got = append(got, request.Path+" "+request.Body)
	}
	r.Reset()
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("received %q, want %q", got, want)
	}
}

// addDestinations adds dynamic destinations of a tenant. Each has its name as its path.
func (i *installation) addDestinations(l *kit.Receiver, tenant string, names ...string) {
	i.t.Helper()
	i.Exec(i.t, `INSERT INTO cdc_relay.destinations (name, tenant, url, secrets, settings)
		SELECT name, $1, $2 || name, ARRAY[$3], '{"allow_private_networks": true}' FROM unnest($4::text[]) name`,
		tenant, l.Origin+"/", secret, names)
}
