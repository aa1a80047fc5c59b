package records_test

import (
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/records"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

const countWithoutTarget = `SELECT count(*) FROM cdc_relay.deliveries d
	WHERE NOT EXISTS (SELECT FROM cdc_relay.delivery_targets t WHERE t.id = d.target_id)`

func TestEachEntryHasItsTarget(t *testing.T) {
	t.Parallel()
	i, now := installed.New(t), time.Now()
	log := records.NewDeliveryLog(records.Ring{Schema: installed.Schema, Retention: time.Hour}, func() int32 { return 1 })
	record := func(after time.Duration, end error) {
		t.Helper()
		err := pgx.BeginFunc(t.Context(), i.Pool, func(tx pgx.Tx) error {
			return errors.Join(end, log.Record(t.Context(), tx, []outbox.Outcome{{
				Event: &outbox.Event{ID: "1", CommitTime: now}, Result: outbox.Delivered, DoneAt: now.Add(after),
				Receipt: outbox.Receipt{Target: outbox.Target{Address: "https://example.com/"}.WithID()},
			}}))
		})
		if n := database.One[int](t, i.Database, countWithoutTarget); !errors.Is(err, end) || n > 0 {
			t.Fatalf("%d entries lack their target: %v", n, err)
		}
	}
	record(0, errors.New("the transaction fails"))
	record(0, nil)
	record(0, nil)
	i.Exec(t, `TRUNCATE cdc_relay.deliveries, cdc_relay.delivery_targets`) // as after a restore
	record(2*time.Minute, nil)
}

func TestTargetIsDeletedAfterItsLastEntry(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	i.Exec(t, `INSERT INTO cdc_relay.delivery_targets SELECT id, name, '', false, '', '', '', now() - age::interval
			FROM (VALUES (1, 'unused', '9 days'), (2, 'held', '9 days'), (3, 'recent', '1 hour')) t (id, name, age);
		INSERT INTO cdc_relay.deliveries (outbox_id, destination, commit_lsn, tx_index, delivered_at, attempts, target_id)
			SELECT n, 'a', '0/1', 0, now() - interval '9 days', 1, nullif(n, 3) FROM generate_series(2, 3) n`)
	o := records.Retention{Database: i.Pool, Schema: installed.Schema, Slots: []string{i.Name}, DeliveryLog: time.Hour}
	if err := records.NewTrimmer(o).TrimOthers(t.Context()); err != nil {
		t.Fatal(err)
	}
	left := database.One[string](t, i.Database,
		`SELECT string_agg(address, ' ' ORDER BY id) FROM cdc_relay.delivery_targets`)
	if left != "held recent" {
		t.Errorf("the targets %q are left", left)
	}
}
