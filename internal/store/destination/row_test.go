package destination_test

import (
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

func TestOverlapDependsOnSchemeInAnySpelling(t *testing.T) {
	t.Parallel()
	for scheme, want := range map[string]bool{"github": false, " GitHub": false, "Standard": true, "": true} {
		r := destination.Row{Secrets: []string{"old"}, Settings: []byte(`{"signature": "` + scheme + `"}`)}
		r.Rotate("new", time.Now().Add(time.Hour))
		formats, err := signature.ParseFormats(r.Signature(), nil)
		if got := r.OverlapUntil(formats) != nil; err != nil || got != want {
			t.Errorf("signature %q: secrets overlap: %t, want %t", scheme, got, want)
		}
	}
}

func TestOnlyInternalDestinationsAreNotifiedAboutQueues(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	i.Exec(t, `INSERT INTO cdc_relay.destinations (name, tenant, kind, url, event_types)
		VALUES ('queue', 'acme', 'sqs', '', '{}'), ('hooks', 'acme', 'http', '', '{endpoint.*}')`)
	for _, c := range []struct {
		kind, private string
		want          int
	}{
		{"http", `false`, 0},
		{"HTTP", `null`, 0},
		{"", `null`, 0},
		{"http", `"No"`, 0},
		{"http", `0`, 0},
		{"http", `true`, 1},
		{"http", `"Yes"`, 1},
		{"kafka", `null`, 1},
	} {
		i.Exec(t, `UPDATE cdc_relay.destinations SET kind = $1, settings = $2 WHERE name = 'hooks'`,
			c.kind, `{"allow_private_networks": `+c.private+`}`)
		if got, err := i.Rows().Subscribers(t.Context(), ids(t, i)["queue"]); err != nil || len(got) != c.want {
			t.Errorf("%+v: %d subscribers, %v", c, len(got), err)
		}
	}
}
