package reconcile_test

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/test/database"
)

func TestBacklogThatTheSlotHasPassedIsSettled(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	b.Exec(t, `SELECT pg_create_logical_replication_slot($1, 'pgoutput')`, b.Name)
	b.Exec(t, `INSERT INTO cdc_relay.slot_state (slot_name, base_lsn, until_lsn, backlog_rows)
		SELECT slot_name, '0/10', confirmed_flush_lsn, 1 FROM pg_replication_slots WHERE slot_name = $1`, b.Name)
	got, err := b.reconciler.SettledBefore(t.Context(), b.Pool)
	if err != nil || got != 0x10 {
		t.Errorf("with an open backlog, events are settled before %s, %v; want 0/10", got, err)
	}
	want := database.One[outbox.LSN](t, b.Database,
		`SELECT end_lsn::text FROM pg_replication_slot_advance($1, pg_current_wal_flush_lsn())`, b.Name)
	got, err = b.reconciler.SettledBefore(t.Context(), b.Pool)
	if err != nil || got != want {
		t.Errorf("after the slot has passed the backlog, events are settled before %s, %v; want %s", got, err, want)
	}
}
