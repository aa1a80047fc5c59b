package deadletter_test

import (
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// parkLane parks three events of one aggregate, of which the first is due by the server's clock.
func (b *bundle) parkLane(t *testing.T) {
	t.Helper()
	b.now = time.Now().Add(-time.Second)
	for range 3 {
		o := b.outcome("x", "a", outbox.Scheduled)
		o.Parking.NextAttempt = time.Time{}
		b.record(t, o)
	}
}

// deliver records a claimed letter as delivered, while the worker has the next letter too.
func (b *bundle) deliver(t *testing.T, l deadletter.Letter) {
	t.Helper()
	b.record(t, outbox.Outcome{
		Event: l.Event, Kind: l.Kind, LetterID: l.ID, Destination: l.Destination, Ordered: true, Result: outbox.Delivered,
		Parking: outbox.Parking{NextLetter: l.ID + 1, NextHeldUntil: l.Lease},
	})
}

func TestClaimAndTurnWriteNoLetter(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.parkLane(t)
	const versions = `SELECT string_agg(ctid::text, ' ' ORDER BY id) FROM cdc_relay.dead_letters WHERE id > $1`
	all, followers := database.One[string](t, b.Database, versions, 0), database.One[string](t, b.Database, versions, 1)
	letters, err := b.queue.Claim(t.Context(), everything)
	if err != nil || len(letters) != 3 {
		t.Fatalf("claimed %d letters: %v", len(letters), err)
	}
	if got := database.One[string](t, b.Database, versions, 0); got != all {
		t.Errorf("the claim has moved the rows from %s to %s", all, got)
	}
	b.deliver(t, letters[0])
	behind := b.outcome("x", "a", outbox.Scheduled)
	behind.Parking.NextAttempt = time.Time{}
	b.record(t, behind)
	b.Exec(t, `DELETE FROM cdc_relay.dead_letters WHERE id = 4`)
	if got := database.One[string](t, b.Database, versions, 1); got != followers {
		t.Errorf("the turn has moved the rows from %s to %s", followers, got)
	}
	b.wants(t, "while the worker has the lane", b.due(t))
}

func TestLeaderWithoutStreamClaimsNothingDuringABacklog(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.parkLane(t)
	b.Exec(t, `INSERT INTO cdc_relay.slot_state (slot_name, base_lsn, until_lsn, backlog_rows)
		VALUES ($1, '0/64', '0/64', 3)`, b.Name)
	disconnected := everything
	disconnected.WithoutStream = true
	b.wants(t, "without a stream, during the backlog", b.claim(t, disconnected))
	b.wants(t, "with a stream", b.claim(t, everything), "a", "b", "c")
	b.now = b.now.Add(2 * everything.Lease)
	b.Exec(t, `UPDATE cdc_relay.slot_state SET finished_at = now(), confirmed_lsn = '0/68'`)
	b.wants(t, "without a stream, after the backlog", b.claim(t, disconnected), "a", "b", "c")
}

// Another program may have moved the slot past events whose other deliveries have no record.
func TestLeaderWithoutStreamClaimsNothingBeyondTheSavedPosition(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.parkLane(t)
	b.Exec(t, `UPDATE cdc_relay.dead_letters SET commit_lsn = '0/70' WHERE outbox_id = 'c'`)
	b.Exec(t, `INSERT INTO cdc_relay.slot_state (slot_name, confirmed_lsn) VALUES ($1, '0/60')`, b.Name)
	disconnected := everything
	disconnected.WithoutStream = true
	b.wants(t, "before the lane", b.claim(t, disconnected))
	b.Exec(t, `UPDATE cdc_relay.slot_state SET confirmed_lsn = '0/68'`)
	b.wants(t, "within the lane", b.claim(t, disconnected), "a", "b")
}

func TestDeferredLetterIsNotClaimed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.parkLane(t)
	letters, err := b.queue.Claim(t.Context(), everything)
	if err != nil {
		t.Fatal(err)
	}
	l := letters[0]
	b.record(t, outbox.Outcome{
		Event: l.Event, Kind: l.Kind, LetterID: l.ID, Destination: "a", Ordered: true, Result: outbox.Scheduled,
		Tries: l.Tries, Parking: outbox.Parking{
			Reason: outbox.ParkedCircuitOpen, UsedRounds: l.UsedRounds, NextAttempt: b.now.Add(time.Hour),
		},
	})
	b.wants(t, "while the circuit is open", b.due(t))
	if err := b.store.EndOutage(t.Context(), "a"); err != nil {
		t.Fatal(err)
	}
	b.wants(t, "after the outage", b.claim(t, everything), "a", "b", "c")
}

func TestLetterThatOnlyWaitedIsDeletedOnDelivery(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.queue = deadletter.NewQueue(b.queue.Options, deadletter.Leader{MayDelete: func(string) bool { return true }})
	b.parkLane(t)
	b.Exec(t, `UPDATE cdc_relay.dead_letters
		SET attempt_count = (id = 1)::integer, retry_id = CASE id WHEN 2 THEN 'r' END`)
	letters, err := b.queue.Claim(t.Context(), everything)
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range letters {
		b.record(t, outbox.Outcome{
			Event: l.Event, Kind: l.Kind, LetterID: l.ID, Destination: l.Destination, Ordered: true, Result: outbox.Delivered,
			Tries: l.Tries + 1, Parking: outbox.Parking{NextLetter: (l.ID + 1) % 4, NextHeldUntil: l.Lease},
		})
	}
	left := database.One[string](t, b.Database, `SELECT string_agg(id || ' ' || state, ', ' ORDER BY id)
		|| '; claims: ' || (SELECT count(*) FROM cdc_relay.claims) FROM cdc_relay.dead_letters`)
	if want := "1 DELIVERED, 2 DELIVERED; claims: 0"; left != want {
		t.Errorf("left are %q, want %q", left, want)
	}
}
