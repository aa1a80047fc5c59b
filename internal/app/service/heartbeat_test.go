package service_test

import (
	"fmt"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/app/install"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// TestStopDuringAHeartbeatLeavesNoRow uses a slow server that commits a canceled heartbeat after the process has ended.
// With such a row, the process would still count as running.
func TestStopDuringAHeartbeatLeavesNoRow(t *testing.T) {
	t.Parallel()
	for table, shards := range map[string]int{"cdc_relay.instances": 1, "cdc_relay.shard_holders": 2} {
		t.Run(table, func(t *testing.T) {
			t.Parallel()
			b := setup(t, "")
			b.cfg.Slot.Shards = shards
			if _, err := install.Init(t.Context(), b.cfg, "", nil); err != nil {
				t.Fatal(err)
			}
			b.Exec(t, fmt.Sprintf(`CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
					BEGIN PERFORM pg_sleep(0.2); EXCEPTION WHEN query_canceled THEN PERFORM pg_advisory_xact_lock(1); END;
					RETURN NEW; END $$;
				CREATE TRIGGER slow BEFORE INSERT ON %s FOR EACH ROW EXECUTE FUNCTION slow();
				SELECT pg_advisory_lock(1)`, table))
			stop := b.run(t)
			await.For(t, "a heartbeat", func() bool {
				return database.One[bool](t, b.Database, `SELECT count(*) > 0 FROM pg_stat_activity
					WHERE datname = current_database() AND wait_event = 'PgSleep'`)
			})
			stop()
			b.Exec(t, `SELECT pg_advisory_unlock(1); LOCK `+table) // The lock waits for a canceled heartbeat.
			if rows := database.One[int](t, b.Database, `SELECT count(*) FROM `+table); rows != 0 {
				t.Errorf("the table has %d rows after the stop, want 0", rows)
			}
		})
	}
}
