package provision_test

import (
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

// Doctor and Init use the same message.
func TestDoctorAndInitReportMistakes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		spoil string // of a database that is ready
		alter func(*provision.Options)
		check string // that reports it
		want  string
	}{
		"column": {
			spoil: `ALTER TABLE outbox_events DROP COLUMN event_type`,
			check: "outbox table", want: `has no column "event_type"`,
		},
		"mark": {
			spoil: `ALTER TABLE outbox_events DROP COLUMN processed_at`,
			check: "outbox table", want: `has no column "processed_at"`,
		},
		"headers of another type": {
			spoil: `ALTER TABLE outbox_events ADD labels text[]`,
			alter: func(o *provision.Options) { o.Table.Columns.Headers = "labels" },
			check: "outbox table", want: "is of type text[]",
		},
		"mark of another type": {
			spoil: `ALTER TABLE outbox_events DROP COLUMN processed_at;
				ALTER TABLE outbox_events ADD processed_at integer`,
			check: "mark", want: "not a time or a boolean",
		},
		"mark that is there": {
			spoil: `ALTER TABLE outbox_events ALTER processed_at SET NOT NULL`,
			check: "mark", want: "is NOT NULL",
		},
		"computed mark": {
			spoil: `ALTER TABLE outbox_events DROP COLUMN processed_at;
				ALTER TABLE outbox_events ADD processed_at timestamp GENERATED ALWAYS AS (timestamp '2026-01-01') STORED`,
			check: "mark", want: "is generated",
		},
		"rule": {
			spoil: `CREATE RULE quiet AS ON UPDATE TO outbox_events DO INSTEAD NOTHING`,
			check: "mark", want: `rule "quiet"`,
		},
		"boolean with retention": {
			spoil: `ALTER TABLE outbox_events DROP COLUMN processed_at;
				ALTER TABLE outbox_events ADD processed_at boolean`,
			alter: func(o *provision.Options) { o.Table.Retention = time.Hour },
			check: "mark", want: "doesn't contain the time",
		},
		"view": {
			spoil: `ALTER TABLE outbox_events RENAME TO other;
				CREATE VIEW outbox_events AS SELECT * FROM other`,
			check: "outbox table", want: "is a view",
		},
		"no publication": {
			spoil: `DROP PUBLICATION {name}`,
			check: "publication", want: "does not exist",
		},
		"publication of updates": {
			spoil: `ALTER PUBLICATION {name} SET (publish = 'update')`,
			check: "publication", want: "does not publish inserts",
		},
		"publication of another": {
			spoil: `CREATE TABLE other (id int);
				ALTER PUBLICATION {name} SET TABLE other`,
			check: "publication", want: "does not contain table",
		},
		"child": {
			spoil: `CREATE TABLE child () INHERITS (outbox_events)`,
			check: "publication", want: "inherits from",
		},
		"computed payload": {
			spoil: `ALTER TABLE outbox_events DROP COLUMN event_type;
				ALTER TABLE outbox_events ADD event_type text GENERATED ALWAYS AS ('x') STORED`,
			check: "publication", want: "is generated",
		},
		"no slot after the first start": {
			spoil: `SELECT pg_drop_replication_slot('{name}');
				INSERT INTO cdc_relay.trimmed (what, lsn, at) VALUES ('log start', '0/0', now())`,
			check: "slot", want: "",
		},
		"slot of another kind": {
			spoil: `SELECT pg_drop_replication_slot('{name}');
				SELECT pg_create_physical_replication_slot('{name}')`,
			check: "slot", want: "not for pgoutput",
		},
		"older tables": {
			spoil: `UPDATE cdc_relay.schema_version SET version = 1`,
			check: "relay tables", want: "",
		},
		"no identity": {
			spoil: `ALTER TABLE cdc_relay.deliveries REPLICA IDENTITY NOTHING;
				CREATE PUBLICATION {name}_all FOR ALL TABLES`,
			check: "replica identities", want: "has no replica identity",
		},
		"outbox without a key": {
			spoil: `ALTER TABLE outbox_events DROP CONSTRAINT outbox_events_pkey;
				CREATE PUBLICATION {name}_all FOR ALL TABLES`,
			check: "mark", want: "rows of public.outbox_events can't be changed",
		},
		"unlogged partition": {
			spoil: `DROP TABLE outbox_events;
				CREATE TABLE outbox_events (id uuid, aggregate_type text, aggregate_id text, event_type text,
					payload jsonb, created_at timestamp, processed_at timestamp) PARTITION BY RANGE (created_at);
				CREATE UNLOGGED TABLE part PARTITION OF outbox_events DEFAULT;
				ALTER PUBLICATION {name} ADD TABLE outbox_events`,
			check: "publication", want: "is an unlogged table",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			i := installed.New(t)
			for statement := range strings.SplitSeq(strings.ReplaceAll(c.spoil, "{name}", i.Name), ";") {
				i.Exec(t, statement)
			}
			if c.alter != nil {
				c.alter(&i.Options)
			}
			var found *provision.Finding
			for _, f := range provision.Doctor(t.Context(), i.Pool, i.Options) {
				if f.Check == c.check {
					found = &f
				}
			}
			if found == nil || found.OK || found.Try == "" || !strings.Contains(found.Detail, c.want) {
				t.Fatalf("doctor finds %+v, want %q", found, c.want)
			}
			if c.want == "" {
				return // init makes what is missing
			}
			_, err := initialize(t, i)
			if name != "no publication" &&
				(err == nil || !strings.Contains(hint.Text(err), found.Detail) || hint.Of(err) != found.Try) {
				t.Errorf("init says %v with hint %q; doctor %q and %q", err, hint.Of(err), found.Detail, found.Try)
			}
		})
	}
}
