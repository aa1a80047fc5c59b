package delivery

import (
	"net/http"
	"strings"
	"syscall"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

func TestReloadAppliesOnDeadBlock(t *testing.T) {
	t.Parallel()
	b := Setup(t, "")
	b.Configure(t, b.Destination("main", b.Receiver.URL)+QuickRetries)
	b.Receiver.RespondWith(func(w http.ResponseWriter, _ Request) { w.WriteHeader(http.StatusInternalServerError) })
	b.MustRun(t, "init")
	relay := b.Start(t)
	await.For(t, "the stream", func() bool { return strings.Contains(relay.Log.String(), "streaming") })
	b.ReplaceConfig(t, "secrets:", "on_dead: block\n    secrets:")
	relay.Cmd.Process.Signal(syscall.SIGHUP)
	await.For(t, "the reload", func() bool { return strings.Contains(relay.Log.String(), "config reloaded") })

	b.Exec(t, `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, payload)
		SELECT gen_random_uuid(), 'a', '11111111-1111-1111-1111-111111111111', '{}' FROM generate_series(1, 2)`)
	b.AwaitConfirmed(t)
	var waiting int
	err := b.Pool(t).QueryRow(t.Context(), `SELECT count(*) FROM cdc_relay.dead_letters
		WHERE state = 'SCHEDULED' AND next_attempt_at IS NULL`).Scan(&waiting)
	if err != nil || waiting != 1 {
		t.Errorf("%d events wait behind the dead one, want 1; error: %v", waiting, err)
	}
}
