package stream

import (
	"regexp"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/postgres/temppostgres"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// TestAttachedAndDetachedPartitions follows doctor's hint on the version that needs one.
func TestAttachedAndDetachedPartitions(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for version, needsHint := range map[string]bool{database.Oldest: true, database.Newest: false} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			b, _ := ServerWith(t, temppostgres.Options{BinDir: database.Binaries(t, version)},
				"outbox: { table: outbox_events }\n")
			b.Exec(t, `CREATE TABLE outbox_events (part int, payload jsonb, id uuid DEFAULT gen_random_uuid(),
					aggregate_type text DEFAULT 'a', aggregate_id text DEFAULT 'a', event_type text DEFAULT 'a',
					created_at timestamptz DEFAULT now(), processed_at timestamptz, PRIMARY KEY (id, part)) PARTITION BY LIST (part);
				CREATE TABLE detached PARTITION OF outbox_events FOR VALUES IN (1);
				CREATE TABLE attached (LIKE outbox_events INCLUDING ALL)`)
			b.MustRun(t, "init")
			b.Start(t)
			hint := regexp.MustCompile(`ALTER PUBLICATION .*\)`).FindString(b.MustRun(t, "doctor"))
			if (hint != "") != needsHint {
				t.Errorf("doctor's hint is %q", hint)
			}
			b.Exec(t, `INSERT INTO attached VALUES (2, '"imported"'); INSERT INTO outbox_events VALUES (1, '1')`)
			b.AwaitConfirmed(t)
			b.Exec(t, `ALTER TABLE outbox_events ATTACH PARTITION attached FOR VALUES IN (2);
				ALTER TABLE outbox_events DETACH PARTITION detached; `+hint)
			b.Exec(t, `INSERT INTO detached VALUES (1, '"archived"'); INSERT INTO outbox_events VALUES (2, '2')`)
			b.AwaitConfirmed(t)
			b.WantAccepted(t, "1", "2")
		})
	}
}
