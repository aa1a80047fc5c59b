package admin_test

import "testing"

func TestPagesUseTheTermsOfTheManual(t *testing.T) {
	t.Parallel()
	s := setup(t, "", "")
	s.Dead(t, "one", "DELIVERED", 1)
	s.Exec(t, `UPDATE cdc_relay.dead_letters SET reason = 'waits for its next attempt'`)
	s.reads(t, "/dead-letters?state=DELIVERED", "!waits for")
	s.reads(t, "/dead-letters/1", "!waits for")

	s.Dead(t, "one", "SCHEDULED", 1)
	s.ask(t, "", "POST", "/api/v1/dead-letters/replay", `{"all": true, "filter": {"states": ["SCHEDULED"]}}`)
	s.reads(t, "/audit", "states: parked", "!SCHEDULED", "!scheduled")

	s.Exec(t, `INSERT INTO cdc_relay.replays (id, state, source, from_lsn, until_lsn, rate, total, dead)
		VALUES ('job', 'DONE', 'outbox', '0/0', '0/1', 0, 7, 7)`)
	s.reads(t, "/replays/job", "Recovery", "none delivered", "!missed events", "!done")
	s.reads(t, "/replays", "none delivered", "!missed events")
}
