package retention_test

import (
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/store/records"
	"github.com/cdc-relay/cdc-relay/internal/store/retention"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

// TestTrimKeepsWhatAnOpenReplayNeeds has four events, which are 40, 30, 20 and 10 hours old, at the LSNs 1 to 4. The
// job was created 21 hours ago, and ends before LSN 4.
func TestTrimKeepsWhatAnOpenReplayNeeds(t *testing.T) {
	t.Parallel()
	for change, want := range map[string]string{
		`state = 'QUEUED'`: "log 23, rows 123, messages 123",
		`state = 'RUNNING', since = now() - interval '35 hours'`:   "log 23, rows 23, messages 23",
		`source = 'outbox', from_lsn = until_lsn`:                  "log 3, rows 123, messages 123",
		`source = 'outbox', from_lsn = until_lsn, tenant = 'acme'`: "log 3, rows 3, messages 3",
		`state = 'CANCELLED'`:                                      "log , rows , messages ",
	} {
		i := installed.New(t)
		i.Exec(t, `CREATE TABLE events AS SELECT n, now() - (5 - n) * interval '10 hours' AS at FROM generate_series(1, 4) n;
			INSERT INTO outbox_events (id, aggregate_type, aggregate_id, event_type, payload, processed_at)
				SELECT gen_random_uuid(), 'a', gen_random_uuid(), n, '{}', at FROM events;
			INSERT INTO cdc_relay.messages (outbox, id, payload, created_at) SELECT 'm', n, '{}', at FROM events;
			INSERT INTO cdc_relay.replays (id, source, from_lsn, until_lsn, rate, total, created_at)
				VALUES ('r', 'table', '0/2', '0/4', 0, 2, now() - interval '21 hours');
			UPDATE cdc_relay.replays SET `+change)
		for _, segment := range records.Segments() {
			i.Exec(t, `INSERT INTO cdc_relay.`+segment+` (outbox_id, destination, commit_lsn, tx_index, delivered_at, attempts,
				system_id) SELECT n, 'a', '0/0'::pg_lsn + n, 0, at, 1, 1 FROM events`)
		}
		o := options(i)
		o.Outboxes[0].Retention, o.Messages = time.Hour, true
		if err := retention.New(o).Trim(t.Context()); err != nil {
			t.Fatal(err)
		}
		left := database.One[string](t, i.Database, `SELECT format('log %s, rows %s, messages %s',
			(SELECT string_agg(outbox_id, '' ORDER BY outbox_id)
				FROM (SELECT outbox_id FROM cdc_relay.deliveries GROUP BY 1 HAVING count(*) = $1) everywhere),
			(SELECT string_agg(event_type, '' ORDER BY event_type) FROM outbox_events),
			(SELECT string_agg(id, '' ORDER BY id) FROM cdc_relay.messages))`, len(records.Segments()))
		if left != want {
			t.Errorf("with %s, %q are left, want %q", change, left, want)
		}
	}
}
