package install_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/app/install"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres/temppostgres"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

func (s *site) initError(t *testing.T) error {
	_, err := install.Init(t.Context(), s.cfg, "", nil)
	return err
}

func TestSubscriptionSurvivesChangeOfDestination(t *testing.T) {
	long.Test(t)
	t.Parallel()
	// The first has the change log too, as in a blue/green deployment. The second relies on the trigger.
	for _, tables := range []string{"ALL TABLES", "TABLE cdc_relay.destinations"} {
		t.Run(tables, func(t *testing.T) {
			t.Parallel()
			blue := newSite(t, database.OnOwnServer(t, map[string]string{"wal_retrieve_retry_interval": "100ms"}), "")
			green := newSite(t, database.On(t, blue.URL), "")
			blue.init(t)
			green.init(t)
			blue.Exec(t, `CREATE PUBLICATION move FOR `+tables)
			blue.Exec(t, `SELECT pg_create_logical_replication_slot('move', 'pgoutput')`)
			green.Exec(t, `CREATE SUBSCRIPTION move CONNECTION '`+blue.URL+`' PUBLICATION move
				WITH (create_slot = false, copy_data = false)`)
			blue.Exec(t, `INSERT INTO cdc_relay.destinations (name, url) VALUES ('acme', 'https://acme.example')`)
			blue.Exec(t, `UPDATE cdc_relay.destinations SET url = url || '/hooks'`)
			const state = `SELECT concat((SELECT d FROM cdc_relay.destinations d),
				ARRAY(SELECT definition FROM cdc_relay.destination_changes ORDER BY id))`
			await.For(t, "the copy has the destination, and each change once", func() bool {
				return database.One[string](t, green.Database, state) == database.One[string](t, blue.Database, state)
			})
			green.Exec(t, `DROP SUBSCRIPTION move`)
		})
	}
}

// The table stands in for Citus' catalog of the tables that it manages.
func TestDistributedTableIsRefused(t *testing.T) {
	t.Parallel()
	s := newSite(t, database.New(t), "")
	s.Exec(t, `CREATE TABLE pg_dist_partition (logicalrelid regclass)`)
	s.init(t)
	s.Exec(t, `INSERT INTO pg_dist_partition VALUES ('outbox_events')`)
	wantRefusal(t, s.initError(t), "distributed table of Citus", "undistribute_table")
	wantRefusal(t, s.drain(t), "distributed table of Citus", "undistribute_table")
}

func TestDoctorSaysWhatItCouldNotCheck(t *testing.T) {
	t.Parallel()
	h := startStandIn(t, standIn{setUp: `CREATE ROLE admin LOGIN REPLICATION; ALTER DATABASE shop OWNER TO admin`})
	h.init(t)
	h.Exec(t, `REVOKE EXECUTE ON FUNCTION pg_stat_get_wal, pg_control_system FROM PUBLIC`)
	found := h.examine(t)
	for _, check := range []string{"WAL for the slot", "system identifier"} {
		if f := found[check]; !strings.Contains(f.Detail, "not checked") || f.Try == "" {
			t.Errorf("%s: %+v", check, f)
		}
	}
}

func TestWrongReplicationConnectionIsRefusedFirst(t *testing.T) {
	t.Parallel()
	h := startStandIn(t, standIn{setUp: `CREATE ROLE admin LOGIN SUPERUSER; CREATE ROLE iam LOGIN REPLICATION`})
	rules := filepath.Join(h.server.Data(), "pg_hba.conf")
	others, err := os.ReadFile(rules)
	must(t, err)
	must(t, os.WriteFile(rules, append([]byte("host all iam 127.0.0.1/32 password\n"), others...), 0o600))
	must(t, h.server.Halt(t.Context(), "fast"))
	must(t, h.server.StartAgain(t.Context()))
	h.Reconnect(t)
	standby, err := temppostgres.StartLocal(t.Context(), temppostgres.Options{BackupOf: h.server, Standby: true})
	must(t, err)
	t.Cleanup(func() { must(t, standby.Stop()) })
	for _, c := range []struct{ url, text, fix string }{
		{strings.Replace(standby.URL, "/postgres?", "/shop?", 1), "leads to a standby", "to the primary"},
		{h.server.URL, "leads to database postgres", "the same database"},
		{h.urlOf("iam:token"), "password authentication failed", "rds.iam_auth_for_replication = 1"},
		{"postgres://admin@127.0.0.1:1/shop", "replication connection", "database.replication_url"},
	} {
		h.cfg.Database.ReplicationURL = c.url
		wantRefusal(t, h.initError(t), c.text, c.fix)
		if f := h.examine(t)["replication connection"]; f.OK || !strings.Contains(f.Try, c.fix) {
			t.Errorf("with %s, doctor finds %+v", c.url, f)
		}
	}
	if database.One[bool](t, h.Database, `SELECT to_regnamespace('cdc_relay') IS NOT NULL`) {
		t.Error("a refused init has created the schema")
	}
}

func TestHintsForGeneratedColumnsLeadToDelivery(t *testing.T) {
	t.Parallel()
	s := newSite(t, database.New(t), "outbox: { columns: { event_type: kind } }")
	s.cfg.Slot.Shards = 2
	s.Exec(t, `CREATE TABLE outbox_events (id uuid PRIMARY KEY, aggregate_type text, aggregate_id uuid, payload jsonb,
		created_at timestamptz DEFAULT now(), processed_at timestamptz)`)
	const add = `ALTER TABLE outbox_events ADD kind text GENERATED ALWAYS AS (jsonb_typeof(payload)) `
	hasVirtual := database.One[bool](t, s.Database, `SELECT current_setting('server_version_num')::int >= 180000`)
	if hasVirtual {
		s.Exec(t, add)
		wantRefusal(t, s.initError(t), "virtual generated column", "STORED")
		s.Exec(t, `ALTER TABLE outbox_events DROP kind`)
	}
	s.Exec(t, add+`STORED`)
	err := s.initError(t)
	wantRefusal(t, err, "is generated", "CREATE PUBLICATION")
	if hasVirtual {
		_, statements, _ := strings.Cut(hint.Of(err), "18 and newer, ")
		s.Exec(t, statements)
		s.init(t)
		s.insert(t, "1")
		s.delivers(t, "1")
	}
}

func TestDoctorNamesDifferenceOfClocks(t *testing.T) {
	t.Parallel()
	s := newSite(t, database.New(t), "")
	s.Exec(t, fmt.Sprintf(`CREATE FUNCTION public.clock_timestamp() RETURNS timestamptz
		RETURN pg_catalog.clock_timestamp() - interval '5 minutes 30 seconds';
		ALTER DATABASE %s SET search_path = public, pg_catalog`, s.Name))
	if f := s.examine(t)["clock"]; !strings.Contains(f.Detail, "is 5m") || !strings.Contains(f.Detail, "behind") {
		t.Errorf("doctor finds %+v", f)
	}
}
