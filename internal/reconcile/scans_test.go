package reconcile_test

import (
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// After an outage many rows are unsettled, while the statistics still say that none is.
func TestSearchesDontReadTheDeliveryLogForEachRow(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const rows = 1000
	searches := map[string]func(*testing.T, *bundle, *postgres.Pool) int64{
		"a new slot": func(t *testing.T, b *bundle, _ *postgres.Pool) int64 {
			require(t, b.reconciler.Create(t.Context(), b.replication(t), false))
			return b.reconciler.Rows()
		},
		"a new outbox": func(t *testing.T, b *bundle, pool *postgres.Pool) (found int64) {
			b.Exec(t, `DELETE FROM cdc_relay.outboxes`)
			require(t, pgx.BeginFunc(t.Context(), pool, func(tx pgx.Tx) (err error) {
				found, _, err = b.reconciler.Register(t.Context(), tx, "", reconcile.EarlierRows{})
				return err
			}))
			return found
		},
		"a sweep": func(t *testing.T, b *bundle, _ *postgres.Pool) int64 {
			require(t, b.reconciler.CreateEmpty(t.Context(), b.replication(t), false))
			b.Exec(t, `UPDATE cdc_relay.slot_state SET verified_lsn = 'FFFF/0'`)
			var found reconcile.Swept
			await.For(t, "a sweep finds the rows", func() bool {
				var err error
				b.Exec(t, `UPDATE cdc_relay.slot_state SET sweep_at = now()`)
				found, err = b.reconciler.Sweep(t.Context())
				require(t, err)
				return found.Reported == rows
			})
			return found.Reported
		},
	}
	for name, search := range searches {
		for _, partitioned := range []bool{false, true} {
			t.Run(name+map[bool]string{true: " with partitions"}[partitioned], func(t *testing.T) {
				t.Parallel()
				b := setup(t, nil)
				pool := b.Database.Pool(t)
				b.reconciler = b.another(func(o *reconcile.Options) {
					o.Database, o.Slots, o.Publication, o.DeliveryLog = pool, []string{b.Name}, b.Name, true
				})
				if partitioned {
					b.Exec(t, `ALTER TABLE outbox_events RENAME TO plain;
						CREATE TABLE outbox_events (LIKE plain INCLUDING ALL) PARTITION BY HASH (id); DROP TABLE plain;
						CREATE TABLE p0 PARTITION OF outbox_events FOR VALUES WITH (MODULUS 2, REMAINDER 0);
						CREATE TABLE p1 PARTITION OF outbox_events FOR VALUES WITH (MODULUS 2, REMAINDER 1);
						ALTER PUBLICATION `+b.Name+` ADD TABLE outbox_events`)
				}
				require(t, b.reconciler.Adopt(t.Context(), true))
				const insert = `INSERT INTO outbox_events (id, payload, processed_at)
					SELECT gen_random_uuid(), '{}', CASE WHEN $2 THEN now() END FROM generate_series(1, $1)`
				b.Exec(t, insert, rows, true)
				b.Exec(t, `INSERT INTO cdc_relay.deliveries (outbox_id, destination, commit_lsn, tx_index, delivered_at,
					attempts, system_id) SELECT id, 'one', '0/1', 0, now(), 1, 1 FROM outbox_events; ANALYZE`)
				b.Exec(t, insert, rows, false)

				if found := search(t, b, pool); found != rows {
					t.Errorf("the search found %d rows, want %d", found, rows)
				}
				pool.Close()
				b.Pool.Close() // A session reports its scans when it ends, at the latest.
				await.For(t, "the sessions have ended", func() bool {
					return database.One[bool](t, b.Database, `SELECT count(*) = 1 FROM pg_stat_activity
						WHERE datname = current_database() AND backend_type = 'client backend'`)
				})
				scans := database.One[int](t, b.Database, `SELECT seq_scan + idx_scan FROM pg_stat_user_tables
					WHERE relname = 'deliveries'`)
				if scans > rows/2 {
					t.Errorf("the delivery log was scanned %d times for %d rows", scans, rows)
				}
			})
		}
	}
}

func require(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
