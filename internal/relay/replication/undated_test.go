package replication_test

import (
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/relay/replication"
	"github.com/cdc-relay/cdc-relay/test/await"
)

var farFuture = time.Date(2999, 1, 1, 0, 0, 0, 0, time.UTC)

func TestRowFromBeforeDeliverAtKeepsTheSlot(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Exec(t, `ALTER TABLE outbox_events ADD COLUMN updated_at timestamptz`)
	first := b.stream(t, nil)
	await.For(t, "it streams", func() bool { return first.Status().State == replication.Streaming })
	first.stop()
	if err := <-first.done; err != nil {
		t.Fatal(err)
	}
	ids := b.Insert(t, "x", 3, "a")
	b.Exec(t, `ALTER TABLE outbox_events ADD COLUMN deliver_at timestamptz DEFAULT now()`)
	b.Exec(t, `UPDATE outbox_events SET deliver_at = $2 WHERE id::text = $1`, ids[1], farFuture)
	b.Exec(t, `DELETE FROM outbox_events WHERE id::text = $1`, ids[2])
	b.sources.Tables[0].Columns.DeliverAt = "deliver_at"
	s := b.stream(t, nil)
	for i, want := range []time.Time{{}, farFuture, {}} {
		if e := s.next(t); e.ID != ids[i] || !e.DeliverAt.Equal(want) || e.Defect != "" || e.Written.FromTable {
			t.Errorf("event %d is %+v, want the streamed %s with the delay %v", i, e, ids[i], want)
		}
	}
}

func TestRowFromBeforeDeliverAtIsNeverEarly(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for _, name := range []string{"jobs", "member", "dropped", "unchanged"} {
		b.addJobs(t, name, "run_at timestamptz DEFAULT '2999-01-01Z'")
	}
	b.addJobs(t, "timeless", "n int")
	b.Exec(t, `INSERT INTO jobs (id) VALUES ('renamed'), ('deleted'), ('reused');
		INSERT INTO jobs (id, run_at) VALUES ('no time', NULL); INSERT INTO member (id) VALUES ('member');
		INSERT INTO dropped (id) VALUES ('dropped'); INSERT INTO unchanged (id) VALUES ('unchanged');
		INSERT INTO timeless (id) VALUES ('timeless')`)
	if _, err := b.reread(t); err == nil {
		t.Error("an outbox that lacks the column even now is accepted")
	}
	b.Exec(t, `ALTER TABLE jobs RENAME run_at TO deliver_at; DELETE FROM jobs WHERE id = 'deleted';
		UPDATE jobs SET deliver_at = NULL WHERE id = 'reused';
		ALTER TABLE member RENAME run_at TO deliver_at; ALTER TABLE member RENAME TO moved; DROP TABLE dropped`)
	events, err := b.reread(t)
	if err != nil {
		t.Fatal(err)
	}
	for id, want := range map[string]struct {
		at   time.Time
		dead bool
	}{
		"renamed": {at: farFuture}, "member": {at: farFuture}, "no time": {}, "timeless": {},
		"deleted": {dead: true}, "reused": {dead: true}, "dropped": {dead: true}, "unchanged": {dead: true},
	} {
		if e := events[id]; e == nil || !e.DeliverAt.Equal(want.at) || (e.Defect != "") != want.dead {
			t.Errorf("%s: %+v, want %+v", id, e, want)
		}
	}
}
