package install_test

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/app/install"
	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/test/database"
)

func TestScriptPublishesInboxByActualShards(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		actual, configured int
		suffix             string
	}{{1, 2, ""}, {2, 1, "_0"}} {
		s := newSite(t, database.New(t),
			`inbox: { listen: "127.0.0.1:0", partners: [ { name: hub, preset: github, secrets: [ x ] } ] }`)
		s.cfg.Slot.Shards = c.actual
		s.init(t)
		script := provision.PublishInboxSQL(wiring.ProvisionAll(&s.cfg, c.configured))
		s.Exec(t, script+script) // it can be repeated
		got := database.One[string](t, s.Database,
			`SELECT string_agg(pubname, ' ') FROM pg_publication_tables WHERE tablename = 'webhook_inbox'`)
		if want := s.Name + c.suffix; got != want {
			t.Errorf("with %d shards the inbox is in %q, want %q", c.actual, got, want)
		}
	}
}

func TestScriptPublishesDestinationsInEachShard(t *testing.T) {
	t.Parallel()
	s := newSite(t, database.New(t), "")
	s.cfg.Slot.Shards = 2
	s.init(t)
	s.cfg.Slot.Shards, s.cfg.DestinationsTable.Enabled = 1, true
	script, err := install.SQLWithoutSlots(s.cfg, 14, "")
	must(t, err)
	s.Exec(t, script)
	got := database.One[int](t, s.Database,
		`SELECT count(*) FROM pg_publication_tables WHERE tablename = 'destination_changes'`)
	if got != 3 {
		t.Errorf("%d publications have the changes, want the base and both shards", got)
	}
}
