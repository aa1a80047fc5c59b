package retention_test

import (
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cdc-relay/cdc-relay/internal/store/retention"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

// The statistics say that no row has expired. A join would scan the table, and could loop over the batch for each row.
func TestExpiredRowsAreDeletedByTheirPlaces(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	i.Exec(t, `INSERT INTO outbox_events (id, event_type, payload)
		SELECT gen_random_uuid(), n, '{}' FROM generate_series(1, 3000) n;
		ALTER TABLE outbox_events SET (autovacuum_enabled = off); ANALYZE outbox_events;
		UPDATE outbox_events SET processed_at = now() - interval '2 days'`)
	config, plan := i.Conn.Config(), ""
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		if strings.Contains(n.Message, "Delete on outbox_events") {
			plan = n.Message
		}
	}
	config.RuntimeParams["options"] = "-c session_preload_libraries=auto_explain " +
		"-c auto_explain.log_min_duration=0 -c auto_explain.log_level=notice"
	conn, err := pgx.ConnectConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	o := options(i)
	o.Database, o.Outboxes[0].Retention = conn, time.Hour
	if err := retention.New(o).Trim(t.Context()); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(plan, "Tid Scan") || strings.Contains(plan, "Join") {
		t.Errorf("the plan is:\n%.2000s", plan)
	}
}
