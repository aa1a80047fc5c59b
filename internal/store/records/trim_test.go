package records_test

import (
	"os"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/store/records"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

func TestMain(m *testing.M) { os.Exit(database.Run(m)) }

func TestTrimBetweenScansReadsWhatItDeletes(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	i.Exec(t, `INSERT INTO cdc_relay.deliveries (outbox_id, destination, commit_lsn, tx_index, delivered_at, attempts)
		SELECT repeat('x', 200), 'a', '0/1'::pg_lsn + n, 0, now() - (n <= 10)::int * interval '2 hours', 1
		FROM generate_series(1, 8000) n;
		INSERT INTO cdc_relay.dead_letters (outbox_id, destination, state, reason, commit_lsn, tx_index, committed_at,
			payload_kind) SELECT n, 'a', 'DELIVERED', repeat('x', 1500), '0/1', 0, now(), 'json' FROM generate_series(1, 1500) n;
		INSERT INTO cdc_relay.checkpoints (lsn, label) SELECT '0/1', repeat('x', 1500) FROM generate_series(1, 1500);
		ANALYZE cdc_relay.deliveries, cdc_relay.dead_letters, cdc_relay.checkpoints`)
	blocks := i.BlocksRead(t, func(tx pgx.Tx) {
		trimmer := records.NewTrimmer(records.Retention{
			Database: tx, Schema: installed.Schema, Slots: []string{i.Name}, DeliveryLog: time.Hour,
		})
		trimmer.PostponeScans()
		if err := trimmer.TrimLog(t.Context()); err != nil {
			t.Fatal(err)
		}
		var first string
		err := tx.QueryRow(t.Context(), `SELECT min(commit_lsn)::text FROM cdc_relay.deliveries`).Scan(&first)
		if err != nil || first != "0/C" {
			t.Errorf("the log begins at %s, want 0/C: %v", first, err)
		}
	})
	if blocks > 200 {
		t.Errorf("the trim read %d blocks; each table has more than 250", blocks)
	}
}
