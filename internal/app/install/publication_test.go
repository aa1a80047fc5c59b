package install_test

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/app/service"
	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// restrictedSite runs init, and publishes a table again with a column list or a row filter. It returns nil before
// PostgreSQL 15, which introduced them.
func restrictedSite(t *testing.T, more, suffix, table, restriction string) *site {
	t.Helper()
	s := newSite(t, database.New(t), more)
	if database.One[int](t, s.Database, `SELECT current_setting('server_version_num')::int`) < 150000 {
		return nil
	}
	if suffix != "" {
		s.cfg.Slot.Shards = 2
	}
	s.init(t)
	s.Exec(t, `CREATE TABLE tenant_a (LIKE outbox_events INCLUDING ALL)`)
	s.init(t)
	alter := "ALTER PUBLICATION " + s.Name + suffix
	s.Exec(t, alter+" DROP TABLE "+table+"; "+alter+" ADD TABLE "+table+" "+restriction)
	return s
}

func (s *site) publicationFinding(t *testing.T) (found provision.Finding) {
	t.Helper()
	for _, f := range provision.Doctor(t.Context(), s.Pool(t), wiring.ProvisionAll(&s.cfg, s.cfg.Slot.Shards)) {
		if f.Check == "publication" {
			found = f
		}
	}
	return found
}

func TestDoctorWarnsAboutRestrictedPublication(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const (
		filter  = `WHERE (event_type <> 'x')`
		ofShard = `WHERE ((hashtext(textin(uuid_out(aggregate_id))) & 2147483647) % 2 = 1 AND event_type <> 'x')`
		columns = `(id, aggregate_type, aggregate_id, event_type, payload)`
		tenants = `outboxes: [ { name: first, table: public.outbox_events }, { name: tenants, table: "public.tenant_*" } ]`
	)
	for name, c := range map[string]struct{ more, suffix, table, restriction, want string }{
		"row filter":         {"", "", "outbox_events", filter, "event_type"},
		"narrowed shard":     {"", "_1", "outbox_events", ofShard, "event_type"},
		"table of a pattern": {tenants, "", "tenant_a", filter, "tenant_a"},
		"column list":        {"", "", "outbox_events", columns, "without processed_at"},
		"no marks":           {"outbox: { mark_processed: false }", "", "outbox_events", columns, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := restrictedSite(t, c.more, c.suffix, c.table, c.restriction)
			if s == nil {
				return
			}
			if c.want != "" {
				f := s.publicationFinding(t)
				if !f.OK || f.Try == "" || !strings.Contains(f.Detail, c.want) {
					t.Fatalf("got %+v, want a warning with %q", f, c.want)
				}
				s.Exec(t, f.Try)
			}
			if f := s.publicationFinding(t); !f.OK || f.Try != "" {
				t.Errorf("got %+v, want no warning", f)
			}
		})
	}
}

func TestStartWarnsAboutRowFilter(t *testing.T) {
	t.Parallel()
	s := restrictedSite(t, "", "", "outbox_events", `WHERE (event_type <> 'x')`)
	if s == nil {
		return
	}
	var warned atomic.Bool
	log := zerolog.New(io.Discard).Hook(zerolog.HookFunc(func(_ *zerolog.Event, level zerolog.Level, message string) {
		if level == zerolog.WarnLevel && strings.Contains(message, "has a row filter") {
			warned.Store(true)
		}
	}))
	err := service.RunUntilDrained(t.Context(), service.Options{Config: s.cfg, Log: log}, 0)
	if err != nil || !warned.Load() {
		t.Errorf("warned: %t, error: %v", warned.Load(), err)
	}
}
