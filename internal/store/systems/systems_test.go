package systems_test

import (
	"os"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
	"github.com/cdc-relay/cdc-relay/internal/store/erasure"
	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
	"github.com/cdc-relay/cdc-relay/internal/store/systems"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

func TestMain(m *testing.M) { os.Exit(database.Run(m)) }

func TestEachSystemAndTimelineHasOneNumber(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	ctx := t.Context()
	for range 2 {
		if id, err := systems.Note(ctx, i.Pool, installed.Schema); err != nil || id != identity.First {
			t.Fatalf("the server is %d, %v", id, err)
		}
	}
	i.Exec(
		t,
		`INSERT INTO cdc_relay.systems (system_identifier, timeline) SELECT system_identifier, timeline + 1
			FROM cdc_relay.systems`,
	)
	i.Exec(t, `INSERT INTO cdc_relay.systems (system_identifier, timeline) VALUES ('77', 1)`)
	groups, err := identity.Groups(ctx, i.Pool, installed.Schema)
	if err != nil || len(groups) != 2 || !groups[0].Current || groups[1].Current || len(groups[0].IDs) != 2 ||
		groups[0].Number() != 1 {
		t.Errorf("the groups are %+v, %v", groups, err)
	}
	if same := database.One[[]int32](t, i.Database, `SELECT `+identity.Same(installed.Schema)); len(same) != 2 {
		t.Errorf("of the same system are %v", same)
	}
	if current := database.One[int32](t, i.Database, `SELECT `+
		identity.Current(installed.Schema)); current != groups[0].IDs[1] {
		t.Errorf("the present one is %d, of %v", current, groups)
	}
	i.Exec(t, `UPDATE cdc_relay.systems SET system_identifier = '78' WHERE system_identifier <> '77'`)
	id, err := systems.Note(ctx, i.Pool, installed.Schema)
	if err != nil || id <= groups[1].Number() {
		t.Errorf("a server that wasn't known is %d, %v", id, err)
	}
	i.Exec(t, `DROP TABLE cdc_relay.systems CASCADE`)
	if _, err := systems.Note(ctx, i.Pool, installed.Schema); err == nil {
		t.Error("no error for a missing table")
	}
	if _, err := identity.Groups(ctx, i.Pool, installed.Schema); err == nil {
		t.Error("no error for a missing table")
	}
}

// An older copy uses the transaction ids again that an erasure in the dump covers.
func TestErasureCoversNoNewEventsOfAnOlderCopy(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	i.Exec(t, `INSERT INTO cdc_relay.erasures
			(kind, keys, system_identifier, snapshot_xmax, snapshot_xip, snapshot_at, lsn)
		SELECT 'aggregate', '{7}', system_identifier, pg_current_xact_id()::text::bigint + 1e6, '{}', now(), 'FFFF/0'
		FROM pg_control_system();
		INSERT INTO cdc_relay.slot_state (slot_name) VALUES ('slot')`)
	xid := database.One[int64](t, i.Database, `SELECT pg_current_xact_id()::text::bigint`)
	isErased := func() bool {
		rules := erasure.NewRules(i.Pool, installed.Schema, "slot")
		if _, err := systems.Note(t.Context(), i.Pool, installed.Schema); err != nil {
			t.Fatal(err)
		}
		if _, err := rules.Load(t.Context()); err != nil {
			t.Fatal(err)
		}
		return rules.IsErased(&outbox.Event{AggregateID: "7", Written: outbox.Written{By: uint32(xid)}})
	}
	if !isErased() {
		t.Error("on the original, the event is not erased")
	}
	i.Exec(t, `UPDATE cdc_relay.slot_state SET confirmed_lsn = 'FFFF/0'`)
	// The row of an old shard, whose position the copy has reached, must not hide the restore.
	i.Exec(t, `INSERT INTO cdc_relay.slot_state (slot_name, confirmed_lsn) VALUES ('slot_1', '0/1')`)
	if err := slotstate.Of(i.Pool, installed.Schema, "slot_1").Retire(t.Context()); err != nil {
		t.Fatal(err)
	}
	if isErased() {
		t.Error("on the copy, the event is erased")
	}
}
