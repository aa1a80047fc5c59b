package admin_test

import (
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/database"
)

func TestEqualAttemptsAreFoldedBelowThePayload(t *testing.T) {
	t.Parallel()
	s := setup(t, "", "")
	event := s.Dead(t, "one", "DEAD", 1)[0]
	s.Exec(t, `UPDATE cdc_relay.dead_letters SET attempts = (SELECT jsonb_agg(jsonb_build_object('at', now(),
		'status', 500, 'answer', CASE n WHEN 6 THEN 'disk full' ELSE 'no such order' END)) FROM generate_series(1, 6) n)`)
	s.Inbound(t, "QUARANTINED", 1)
	inbound := database.One[string](t, s.Database, `UPDATE webhook_inbox SET history = (SELECT jsonb_agg(
		jsonb_build_object('at', '2026-01-02T03:04:05.678+00:00', 'attempt', n, 'what', 'FAILED',
		'reason', CASE n WHEN 6 THEN 'disk full' ELSE 'no such order' END)) FROM generate_series(1, 6) n)
		RETURNING id::text`)
	for _, path := range []string{"/events?outbox_id=" + event, "/dead-letters/1", "/inbox/" + inbound} {
		text := s.reads(t, path, "5 times", "disk full", "!T03:04")
		if n := strings.Count(text, "no such order"); n != 1 {
			t.Errorf("%s has the response %d times, want once", path, n)
		}
		if strings.Index(text, "Payload") > strings.Index(text, "no such order") {
			t.Errorf("%s has the payload after the attempts", path)
		}
	}
}
