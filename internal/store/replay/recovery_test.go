package replay_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/replay"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// setupTenants has the destinations acme and bolt, each of the tenant with its name. They don't want the type unwanted.
func setupTenants(t *testing.T, changes ...func(*replay.Options)) *testbed {
	t.Parallel()
	b := setup(t, func(o *replay.Options) {
		o.Outboxes[0].Columns.Tenant = "tenant"
		o.Wants = func(_ context.Context, name string) (replay.Wants, error) {
			selects := func(e *outbox.Event) bool { return e.EventType != "unwanted" }
			match := func(e *outbox.Event) (bool, error) { return selects(e), nil }
			return replay.Wants{Tenant: name, Selects: selects, Match: match}, nil
		}
		for _, change := range changes {
			change(o)
		}
	})
	b.Exec(t, `ALTER TABLE outbox_events ADD COLUMN tenant text;
		INSERT INTO cdc_relay.destinations (name, tenant, url) VALUES ('acme', 'acme', 'x'), ('bolt', 'bolt', 'x')`)
	return b
}

// miss writes events that are a little newer than the last statement, and returns their ids.
func (b *testbed) miss(t *testing.T, tenant, eventType string, n int) []string {
	return database.One[[]string](t, b.Database, `WITH added AS (INSERT INTO outbox_events
			(id, tenant, event_type, payload, created_at)
		SELECT gen_random_uuid(), $1, $2, '{}', clock_timestamp() FROM generate_series(1, $3), pg_sleep(0.002) RETURNING id)
		SELECT array_agg(id::text) FROM added`, tenant, eventType, n)
}

func (b *testbed) recover(t *testing.T, id, tenant string, types ...string) error {
	return b.store.CreateRecovery(t.Context(), replay.RecoveryRequest{
		ID: id, Tenant: tenant, Name: tenant, Since: time.Now().Add(-time.Hour), EventTypes: types,
		DestinationID: database.One[string](t, b.Database, `SELECT id FROM cdc_relay.destinations WHERE name = $1`, tenant),
	})
}

// awaitRecovery confirms the slot as a relay would, until a condition holds for the row of a job.
func (p *fakeRelay) awaitRecovery(t *testing.T, id, condition string) {
	t.Helper()
	await.For(t, "recovery "+id+" to have "+condition, func() bool {
		p.Exec(t, `SELECT pg_logical_emit_message(true, 'test', '')`)
		p.Exec(t, `SELECT pg_replication_slot_advance($1, pg_current_wal_flush_lsn())`, p.Name)
		return database.One[bool](t, p.Database, `SELECT `+condition+` FROM cdc_relay.replays WHERE id = $1`, id)
	})
}

func (p *fakeRelay) sentIDs() (ids []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, sent := range p.sent {
		ids = append(ids, sent[33:])
	}
	return ids
}

func deliverAll(outbox.ReplayRequest) outbox.Result { return outbox.Delivered }

func TestG9RecoveryStaysWithinTenantSubscriptionAndCatalog(t *testing.T) {
	b := setupTenants(t)
	b.Exec(t, `UPDATE cdc_relay.destinations SET tenant = 'former' WHERE name = 'acme'`)
	b.miss(t, "former", "paid", 1)
	b.miss(t, "acme", "paid", 1) // The destination isn't the tenant's yet.
	b.Exec(t, `UPDATE cdc_relay.destinations SET tenant = 'acme', state = 'DISABLED' WHERE name = 'acme'`)
	b.miss(t, "bolt", "paid", 1)
	b.miss(t, "acme", "unwanted", 1)
	b.miss(t, "acme", "internal", 1)
	want := b.miss(t, "acme", "paid", 3)
	b.Exec(t, `UPDATE cdc_relay.destinations SET state = 'ACTIVE'`)
	if err := b.recover(t, "r", "acme", "paid", "unwanted"); err != nil {
		t.Fatal(err)
	}
	p := b.startRelay(t, deliverAll, nil)
	p.awaitRecovery(t, "r", `state = 'DONE' AND total = 3 AND delivered = 3`)
	if got := p.sentIDs(); !slices.Equal(got, want) {
		t.Errorf("sent %v, want %v", got, want)
	}
	if !database.One[bool](t, b.Database, `SELECT recovered_at IS NOT NULL FROM cdc_relay.destination_gaps`) {
		t.Error("the gap is not marked as recovered")
	}
}

func TestRecoveryBeforeTheLogSendsOnlyGaps(t *testing.T) {
	b := setupTenants(t)
	b.miss(t, "acme", "paid", 1) // Its entry in the log has expired.
	b.Exec(t, `UPDATE cdc_relay.destinations SET state = 'DISABLED'`)
	want := b.miss(t, "acme", "paid", 2)
	b.Exec(t, `UPDATE cdc_relay.destinations SET state = 'ACTIVE'`)
	b.Exec(t, `INSERT INTO cdc_relay.trimmed (what, lsn, at) VALUES ('deliveries', '0/1', now())`)
	want = append(want, b.miss(t, "acme", "paid", 1)...)
	if err := b.recover(t, "r", "acme"); err != nil {
		t.Fatal(err)
	}
	p := b.startRelay(t, deliverAll, nil)
	p.awaitRecovery(t, "r", `state = 'DONE'`)
	if got := p.sentIDs(); !slices.Equal(got, want) {
		t.Errorf("sent %v, want %v", got, want)
	}
}

// withUntimedTable adds an outbox of the tenant acme whose rows have no time.
func withUntimedTable(o *replay.Options) {
	untimed := o.Outboxes[0]
	untimed.Outbox, untimed.Name.Table, untimed.Tenant = "untimed", "untimed", "acme"
	untimed.Columns.CreatedAt, untimed.Columns.Tenant = "", ""
	o.Outboxes = append(o.Outboxes, untimed)
}

// Otherwise the recovery would retry dead letters ahead of the rows that it has not listed.
func TestTableWithoutTimeDoesNotHideTheLimit(t *testing.T) {
	b := setupTenants(t, withUntimedTable)
	b.miss(t, "acme", "paid", 100_001)
	b.Exec(t, `CREATE TABLE untimed AS SELECT id, payload FROM outbox_events LIMIT 1`)
	if err := b.recover(t, "large", "acme"); err != nil {
		t.Fatal(err)
	}
	b.startRelay(t, deliverAll, nil).awaitRecovery(t, "large", `shortfall <> ''`)
	got := database.One[string](t, b.Database, `SELECT shortfall FROM cdc_relay.replays`)
	if got != string(replay.OverLimit) {
		t.Errorf("the shortfall is %q", got)
	}
}

func TestTableWithoutTimeIsAShortfallOnlyForItsTenant(t *testing.T) {
	b := setupTenants(t, withUntimedTable)
	b.miss(t, "acme", "paid", 1)
	b.miss(t, "bolt", "paid", 1)
	b.Exec(t, `CREATE TABLE untimed AS SELECT id, payload FROM outbox_events`)
	if err := errors.Join(b.recover(t, "own", "acme"), b.recover(t, "other", "bolt")); err != nil {
		t.Fatal(err)
	}
	p := b.startRelay(t, deliverAll, nil)
	p.awaitRecovery(t, "own", `state = 'DONE' AND total = 1 AND shortfall = 'unavailable'`)
	p.awaitRecovery(t, "other", `state = 'DONE' AND total = 1 AND shortfall = ''`)
}

func TestG6BlockedRecoveryHoldsUpNoOtherReplay(t *testing.T) {
	b := setupTenants(t)
	want := b.miss(t, "acme", "paid", 3)
	want = append(b.miss(t, "bolt", "paid", 2), want...)
	if err := errors.Join(b.recover(t, "blocked", "acme"), b.recover(t, "other", "bolt")); err != nil {
		t.Fatal(err)
	}
	// The first event of acme parks, as if a thousand had.
	b.Exec(t, `UPDATE cdc_relay.replays SET parked = 999, rate = 0.9 WHERE id = 'blocked'`)
	p := b.startRelay(t, func(r outbox.ReplayRequest) outbox.Result {
		if r.Event.ID == want[2] {
			return outbox.Scheduled
		}
		return outbox.Delivered
	}, nil)
	p.awaitRecovery(t, "other", `state = 'DONE' AND delivered = 2`)
	p.awaitRecovery(t, "blocked", `parked = 1000 AND cursor_index > 0`)
	b.Exec(t, `INSERT INTO cdc_relay.replays (id, state, source, from_lsn, until_lsn, rate, total)
		VALUES ('operator', 'QUEUED', 'table', '0/1', '0/1', 0, 0)`)
	p.awaitState(t, "operator", replay.Done)
	b.Exec(t, `UPDATE cdc_relay.replays SET parked = 0, rate = 0 WHERE id = 'blocked'`)
	p.awaitRecovery(t, "blocked", `state = 'DONE'`)
	got := p.sentIDs()
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("sent %v, want each of %v once", got, want)
	}
}

func TestG6RecoveriesOfATenantAreLimited(t *testing.T) {
	b := setupTenants(t)
	for i := range replay.RecoveriesPerHour {
		if err := b.recover(t, fmt.Sprint(i), "acme"); err != nil {
			t.Fatal(err)
		}
		if err := b.recover(t, "second", "acme"); !errors.Is(err, replay.ErrRecovering) {
			t.Fatalf("beside a running recovery: %v", err)
		}
		b.Exec(t, `UPDATE cdc_relay.replays SET parked = 1000`) // The next one replaces it.
	}
	if err := b.recover(t, "last", "acme"); !errors.Is(err, replay.ErrTooManyRecoveries) {
		t.Errorf("beyond the limit: %v", err)
	}
	if err := b.recover(t, "other", "bolt"); err != nil {
		t.Errorf("for another tenant: %v", err)
	}
	open := database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.replays WHERE state = 'QUEUED'`)
	if open != 2 {
		t.Errorf("%d recoveries are open, want one of each tenant", open)
	}
}
