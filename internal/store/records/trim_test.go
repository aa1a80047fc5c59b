package records_test

import (
	"os"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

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

// The statistics say that no delivery has expired, and no event is parked. A join would compare each with each.
func TestTrimLooksUpTheLettersOfExpiredDeliveries(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	i.Exec(t, `ALTER TABLE cdc_relay.deliveries SET (autovacuum_enabled = off);
		ALTER TABLE cdc_relay.dead_letters SET (autovacuum_enabled = off);
		INSERT INTO cdc_relay.deliveries (outbox_id, destination, commit_lsn, tx_index, delivered_at, attempts)
		SELECT n, 'a', '0/1'::pg_lsn + n, 0, now(), 1 FROM generate_series(1, 1001) n;
		INSERT INTO cdc_relay.dead_letters (outbox_id, destination, state, reason, commit_lsn, tx_index, committed_at,
			payload_kind) SELECT n, 'b', 'DELIVERED', '', '0/1', 0, now(), 'json' FROM generate_series(1, 2000) n;
		ANALYZE;
		UPDATE cdc_relay.deliveries SET delivered_at = now() - interval '2 hours' WHERE outbox_id::int <= 1000;
		UPDATE cdc_relay.dead_letters SET state = 'SCHEDULED' WHERE outbox_id::int > 990`)
	config, compared, filters := i.Conn.Config(), 0, regexp.MustCompile(`Removed by Join Filter: (\d+)`)
	config.OnNotice = func(_ *pgconn.PgConn, plan *pgconn.Notice) {
		for _, filter := range filters.FindAllStringSubmatch(plan.Message, -1) {
			rows, _ := strconv.Atoi(filter[1])
			compared += rows
		}
	}
	config.RuntimeParams["options"] = "-c session_preload_libraries=auto_explain -c auto_explain.log_analyze=on " +
		"-c auto_explain.log_min_duration=0 -c auto_explain.log_level=notice"
	conn, err := pgx.ConnectConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	o := records.Retention{Database: conn, Schema: installed.Schema, Slots: []string{i.Name}, DeliveryLog: time.Hour}
	if err := records.NewTrimmer(o).TrimLog(t.Context()); err != nil {
		t.Fatal(err)
	}
	left := database.One[int](t, i.Database, `SELECT count(*) FROM cdc_relay.deliveries`)
	kept := database.One[int](t, i.Database, `SELECT count(*) FROM cdc_relay.settled`)
	if left != 1 || kept != 10 || compared > 0 {
		t.Errorf("%d deliveries are left and %d have a trace, want 1 and 10; joins rejected %d rows", left, kept, compared)
	}
}
