package replay_test

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/replay"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// TestReplayThatCannotSaveItsCursorRepeatsNothing fails the first saves of the cursor while deliveries are in flight.
func TestReplayThatCannotSaveItsCursorRepeatsNothing(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	b.delivered(t, "x", 1, "one")
	b.create(t, "r", replay.Request{FromLSN: "0/1000"}, 0)
	b.Exec(t, `CREATE SEQUENCE saves;
		CREATE FUNCTION fail_twice() RETURNS trigger LANGUAGE plpgsql AS $$
			BEGIN IF nextval('public.saves') <= 2 THEN RAISE 'the connection is lost'; END IF; RETURN NEW; END $$;
		CREATE TRIGGER fail_twice BEFORE UPDATE OF cursor_lsn ON cdc_relay.replays FOR EACH ROW
			EXECUTE FUNCTION fail_twice()`)
	answer := make(chan struct{})
	p := b.startRelay(t, func(outbox.ReplayRequest) outbox.Result {
		select {
		case <-answer:
		case <-t.Context().Done():
		}
		return outbox.Delivered
	}, nil)
	await.For(t, "the first save to fail, and a second one or a new run", func() bool {
		return database.One[int](t, b.Database, `SELECT last_value FROM saves`) >= 2 || p.failures.Load() > 0
	})
	close(answer)
	if job := p.awaitState(t, "r", replay.Done); job.Delivered != 1 || len(p.sentIDs()) != 1 {
		t.Errorf("the replay sent %v and counts %d as delivered, want one event", p.sentIDs(), job.Delivered)
	}
}
