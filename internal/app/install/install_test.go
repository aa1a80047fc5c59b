package install_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/app/doctor"
	"github.com/cdc-relay/cdc-relay/internal/app/install"
	"github.com/cdc-relay/cdc-relay/internal/app/service"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/configured"
	"github.com/cdc-relay/cdc-relay/test/hurry"
	"github.com/cdc-relay/cdc-relay/test/long"
)

func TestMain(m *testing.M) {
	hurry.Up()
	os.Exit(database.Run(m))
}

// site is a database, a receiver and the configuration that connects them.
type site struct {
	*database.Database
	cfg    config.Config
	bodies chan string
}

func newSite(t *testing.T, d *database.Database, more string) *site {
	t.Helper()
	s := &site{Database: d, bodies: make(chan string, 100)}
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		s.bodies <- string(body)
	}))
	t.Cleanup(receiver.Close)
	s.cfg = configured.Load(t, d, fmt.Sprintf(
		"destinations: [ { name: main, url: %q, secrets: [ whsec_c2VjcmV0 ], allow_private_networks: true } ]\n%s",
		receiver.URL, more))
	return s
}

func (s *site) init(t *testing.T) {
	t.Helper()
	if _, err := install.Init(t.Context(), s.cfg, "", nil); err != nil {
		t.Fatalf("init: %v", err)
	}
}

func (s *site) insert(t *testing.T, payload string) {
	t.Helper()
	s.Exec(t, `INSERT INTO outbox_events (id, aggregate_id, payload)
		VALUES (gen_random_uuid(), md5('a')::uuid, $1::text::jsonb)`, payload)
}

func (s *site) drain(t *testing.T) error {
	const limit = 3 * time.Minute // Postgres takes seconds to fail at a value of 1 GB
	return service.RunUntilDrained(t.Context(), service.Options{Config: s.cfg, Log: zerolog.New(t.Output())}, limit)
}

// drained runs a relay until nothing is left, and returns the bodies that it has delivered.
func (s *site) drained(t *testing.T) (got []string) {
	t.Helper()
	if err := s.drain(t); err != nil {
		t.Fatalf("run: %v", err)
	}
	for len(s.bodies) > 0 {
		got = append(got, <-s.bodies)
	}
	return got
}

// delivers expects a relay to deliver exactly these bodies.
func (s *site) delivers(t *testing.T, want ...string) {
	t.Helper()
	if got := s.drained(t); !slices.Equal(got, want) {
		t.Errorf("delivered %q, want %q", got, want)
	}
}

func wantRefusal(t *testing.T, err error, text, fix string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) || !strings.Contains(hint.Of(err), fix) {
		t.Errorf("error %v with hint %q, want %q with %q", err, hint.Of(err), text, fix)
	}
}

func TestRecreatedOutboxIsPublishedAgain(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for _, shards := range []int{1, 2} {
		t.Run(fmt.Sprint(shards, " shards"), func(t *testing.T) {
			t.Parallel()
			s := newSite(t, database.New(t), "")
			s.cfg.Slot.Shards = shards
			s.init(t)
			s.Exec(t, `CREATE TABLE fresh (LIKE outbox_events INCLUDING ALL); DROP TABLE outbox_events;
				ALTER TABLE fresh RENAME TO outbox_events`)
			s.insert(t, "1")
			s.init(t)
			s.insert(t, "2")
			s.delivers(t, "1", "2")
		})
	}
}

func TestEventsOfDroppedTablesAreSentAfterRepair(t *testing.T) {
	t.Parallel()
	for _, tables := range []string{"%", "dead_letters", "slot_state"} {
		t.Run(tables, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, database.New(t), "destinations_table: { enabled: true }")
			s.init(t)
			s.insert(t, "1") // the slot passes it, as it passes a parked event
			s.Exec(t, `SELECT pg_replication_slot_advance($1, pg_current_wal_lsn())`, s.Name)
			s.insert(t, "2")
			s.Exec(t, database.One[string](t, s.Database, `SELECT 'DROP TABLE ' || string_agg('cdc_relay.' || tablename, ',')
				|| ' CASCADE' FROM pg_tables WHERE schemaname = 'cdc_relay' AND tablename LIKE $1`, tables))
			wantRefusal(t, s.drain(t), "schema cdc_relay lacks", "cdc-relay init")
			s.init(t)
			s.insert(t, "3")
			s.delivers(t, "1", "2", "3")
		})
	}
}

func TestOtherDatabaseSystemIsRefused(t *testing.T) {
	t.Parallel()
	s := newSite(t, database.New(t), "")
	s.init(t)
	s.insert(t, "1")
	actual := database.One[string](t, s.Database, `SELECT system_identifier::text FROM pg_control_system()`)
	s.cfg.Database.SystemIdentifier = "7000000000000000001"
	_, ofInit := install.Init(t.Context(), s.cfg, "", nil)
	_, ofDoctor := doctor.Examine(t.Context(), s.cfg, "test")
	for _, err := range []error{ofInit, ofDoctor, s.drain(t)} {
		wantRefusal(t, err, "7000000000000000001", actual)
	}
	if len(s.bodies) > 0 {
		t.Error("the copy has sent an event")
	}
	s.cfg.Database.SystemIdentifier = actual
	s.delivers(t, "1")
}

func statusSite(t *testing.T, column, value string) *site {
	t.Helper()
	s := newSite(t, database.New(t), fmt.Sprintf(
		`outbox: { processed_value: %q, columns: { processed_at: status, aggregate_type: "", event_type: "" } }`, value))
	s.Exec(t, `CREATE TYPE stage AS ENUM ('PENDING', 'SENT'); CREATE TABLE outbox_events (id uuid PRIMARY KEY,
		aggregate_id uuid, payload jsonb, created_at timestamptz DEFAULT now(), status `+column+`)`)
	return s
}

func TestStatusColumnMarksRows(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for column, value := range map[string]string{
		"varchar(20) NOT NULL DEFAULT 'PENDING'": "it's 100% @sent",
		"char(8)":                                "SENT",
		"stage DEFAULT 'PENDING'":                "SENT",
		"smallint NOT NULL DEFAULT 0":            "2",
		"boolean DEFAULT true":                   "f",
	} {
		t.Run(column, func(t *testing.T) {
			t.Parallel()
			s := statusSite(t, column, value)
			processed := `INSERT INTO outbox_events (id, payload, status)
				VALUES (gen_random_uuid(), '0', ` + catalog.Literal(value) + `)`
			s.Exec(t, processed)
			s.insert(t, "1")
			s.init(t)
			s.Exec(t, processed)
			s.insert(t, "2")
			s.delivers(t, "1", "2")
			marked := database.One[int](t, s.Database,
				`SELECT count(*) FROM outbox_events WHERE status = `+catalog.Literal(value))
			if marked != 4 {
				t.Errorf("%d rows are marked, want 4", marked)
			}
		})
	}
}

func TestUnsuitableProcessedValueIsRefused(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ column, value, want, fix string }{
		{"text", "", "not a time or a boolean", "outbox.processed_value"},
		{"stage", "sent", `can't store "sent"`, "outbox.processed_value"},
		{"varchar(3)", "SENT", `would store "SENT" as "SEN"`, "outbox.processed_value"},
		{"text DEFAULT 'SENT'", "SENT", "none would be sent", "DROP DEFAULT"},
	} {
		_, err := install.Init(t.Context(), statusSite(t, c.column, c.value).cfg, "", nil)
		wantRefusal(t, err, c.want, c.fix)
	}
}

func TestSlotLostBeforeFirstDeliveryLosesNoRowWithoutMark(t *testing.T) {
	t.Parallel()
	s := newSite(t, database.New(t), "outbox: { mark_processed: false }")
	s.init(t)
	s.insert(t, "1")
	s.Exec(t, `SELECT pg_drop_replication_slot($1)`, s.Name)
	s.delivers(t, "1")
}
