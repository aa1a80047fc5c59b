package processes

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// A crash of Postgres moves a slot back to its last saved position. This test does the same with a copy of the slot.
func TestReshardSurvivesASlotThatFallsBehindTheCutover(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := Setup(t, "")
	b.ReplaceConfig(t, "slot: {", "slot: { shards: 2,")
	b.MustRun(t, "init")
	slot, saved := b.Name+"_1", b.Name+"_saved"
	b.Exec(t, `SELECT pg_copy_logical_replication_slot($1, $2)`, slot, saved)
	deliver := func() {
		b.Exec(t, `INSERT INTO outbox_events (id, payload) SELECT gen_random_uuid(), '{}' FROM generate_series(1, 100)`)
		end := database.One[string](t, b.Database, `SELECT pg_current_wal_flush_lsn()::text`)
		await.For(t, "all shards to confirm", func() bool {
			return database.One[bool](t, b.Database, `SELECT bool_and(confirmed_flush_lsn >= $1::pg_lsn)
				FROM pg_replication_slots JOIN cdc_relay.slot_state USING (slot_name)`, end)
		})
	}
	relay := b.Start(t)
	deliver()
	if code, _, stderr := b.Run(t, "reshard", "3"); code != 0 {
		t.Fatalf("reshard: %s", stderr)
	}
	deliver()
	relay.Stop(t)

	await.For(t, "the slot to be dropped", func() bool {
		_, err := b.Conn.Exec(t.Context(), `SELECT pg_drop_replication_slot($1)`, slot)
		return err == nil
	})
	b.Exec(t, `SELECT pg_copy_logical_replication_slot($1, $2)`, saved, slot)
	b.Start(t)
	deliver()
	if got := b.Receiver.Await(300); len(got) != 300 || Distinct(got) != 300 {
		t.Errorf("%d requests with %d events, want 300 of each", len(got), Distinct(got))
	}
}
