package service_test

import (
	"testing"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cdc-relay/cdc-relay/internal/app/install"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// The WAL sender of a process that has vanished can hold an old shard's slot beyond the end of the reshard.
func TestOldSlotIsDroppedOnceItIsFree(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	if _, err := install.Init(t.Context(), b.cfg, "", nil); err != nil {
		t.Fatal(err)
	}
	old := b.Name + "_1"
	b.Exec(t, `SELECT pg_create_logical_replication_slot($1, 'pgoutput')`, old)
	b.Exec(t, `INSERT INTO cdc_relay.slot_state (slot_name) VALUES ($1)`, old)
	b.Exec(t, `INSERT INTO cdc_relay.shards (number) VALUES (1)`)
	holder, err := pgconn.Connect(t.Context(), b.URL+"&replication=database")
	if err != nil {
		t.Fatal(err)
	}
	defer holder.Close(t.Context())
	arguments := []string{"proto_version '1'", "publication_names '" + b.Name + "'"}
	options := pglogrepl.StartReplicationOptions{PluginArgs: arguments}
	if err := pglogrepl.StartReplication(t.Context(), holder, old, 0, options); err != nil {
		t.Fatal(err)
	}

	b.run(t)
	b.insert(t)
	await.For(t, "an event while the old slot is in use", b.received(1))
	holder.Close(t.Context())
	await.For(t, "the old slot's removal", func() bool {
		return database.One[bool](t, b.Database, `SELECT count(*) = 0 FROM pg_replication_slots WHERE slot_name = $1`, old)
	})
}

// The relay's role can't drop the publications of old shards, so their saved state stays.
func TestClaimsOfOldShardsEndWithTheirSlots(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	b.cfg.Slot.Shards = 2
	owner := b.cfg
	b.initForRole(t)
	b.run(t)
	b.awaitLogged(t, `"message":"streaming"`, 2)
	if err := install.Reshard(t.Context(), owner, 1, false, func(provision.Step) {}); err != nil {
		t.Fatal(err)
	}
	b.awaitLog(t, "drop them as their owner")
	b.insert(t)
	await.For(t, "an event of the new slot", b.received(1))
	query := postgres.NewExpander(b.cfg.Database.Schema)(`SELECT ` + slotstate.CurrentTermsSQL)
	if terms := database.One[[]string](t, b.Database, query); len(terms) != 1 {
		t.Errorf("the claims of these terms hold: %q; want only that of the new slot", terms)
	}
}
