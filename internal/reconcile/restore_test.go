package reconcile_test

import (
	"errors"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
	"github.com/cdc-relay/cdc-relay/internal/store/systems"
)

// origins has the statements that make the relay's tables look restored from a dump, for each kind of restore.
var origins = map[string]string{
	"from another system": `UPDATE cdc_relay.systems SET system_identifier = 'of the dump'`,
	"into an older copy":  "",
	"back to an earlier system": `INSERT INTO cdc_relay.systems (system_identifier, timeline) VALUES ('of the dump', 1);
		UPDATE cdc_relay.dead_letters SET system_id = lastval();
		UPDATE cdc_relay.slot_state SET system_id = lastval(), backlog_system = NULL`,
}

// The dump's positions are ahead of this server's WAL, so the relay moves its letters.
func TestRestoreKeepsWhichEventsWereInFlight(t *testing.T) {
	t.Parallel()
	for name, origin := range origins {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			i := install(t, true, numberedTable(timed))
			i.noteSystem(t)
			i.add(t, 3)
			i.letter(t, "1", "one", "DEAD")
			i.savePosition(t)
			i.letter(t, "2", "one", "SCHEDULED")
			i.Exec(t, `UPDATE cdc_relay.dead_letters SET commit_lsn = commit_lsn + 1e12;
				UPDATE cdc_relay.slot_state SET confirmed_lsn = confirmed_lsn + 1e12;`+origin)
			system := i.noteSystem(t)
			want(t, "after the restore", i.loseSlot(t), "send 2 but not to one", "send 3")

			i.deliver(t, "3", "one")
			i.Exec(t, `UPDATE cdc_relay.deliveries SET system_id = $1`, system)
			want(t, "with the backlog unfinished", i.loseSlot(t), "send 2 but not to one", "send 3 but not to one")

			i.Exec(t, `UPDATE outbox_events SET processed_at = now() WHERE id = 3`)
			i.savePosition(t)
			if again := i.noteSystem(t); again != system {
				t.Errorf("the server has the number %d, and had %d", again, system)
			}
			want(t, "with the backlog finished", i.loseSlot(t))
		})
	}
}

func (i *installation) noteSystem(t *testing.T) int32 {
	t.Helper()
	id, err := systems.Note(t.Context(), i.Pool, "cdc_relay")
	require(t, err)
	return id
}

// The backlog's results may be newer than the backup. Its position in memory then says nothing about the restored rows.
func TestRestoredBacklogIsNotFinishedFromMemory(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	ids := b.Insert(t, "x", 3, "a")
	require(t, b.reconciler.Create(t.Context(), b.replication(t), false))
	relay := connected(t, b.reconciler)
	b.Exec(t, `UPDATE cdc_relay.slot_state SET streamer = split_part(streamer, ' ', 1) || ' 0'`) // another server's start
	if err := relay.FinishBacklog(t.Context(), relay.Until()); !errors.Is(err, slotstate.ErrNotStreamer) {
		t.Errorf("got %v, want ErrNotStreamer", err)
	}
	want(t, "the backlog of the next connection", read(t, connected(t, relay), 10), ids...)
}
