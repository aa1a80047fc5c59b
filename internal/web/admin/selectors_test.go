package admin_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/database"
)

func TestG2EmptySelectorWidensNoLoss(t *testing.T) {
	t.Parallel()
	s := setup(t, operatorToken, reader)
	s.Inbound(t, "QUARANTINED", 2)
	event := s.Dead(t, "one", "DEAD", 2)[0]
	for _, c := range []struct{ path, body, texts, lists string }{
		{
			"/inbox/discard", `{"all": true, "filter": {%s}}`,
			"partner partner_event_id event_type entity_key tenant Tenant selected",
			"ids statuses outcomes partner_event_ids entity_keys tenants",
		},
		{
			"/dead-letters/discard", `{"all": true, "filter": {%s}}`,
			"outbox_id outbox destination event_type aggregate_id replay_id error cause tenant selected",
			"ids outbox_ids states",
		},
		{"/erasures", `{"event": "` + event + `", "confirm": true, %s}`, "aggregate_type outbox partner selected", ""},
		{"/reported/dismiss", `{"all": true, %s}`, "outbox reason selected", "events"},
	} {
		for names, values := range map[string][]string{c.texts: {`""`, `null`}, c.lists: {`[]`, `[""]`, `[null]`}} {
			for name := range strings.FieldsSeq(names) {
				for _, value := range values {
					member := fmt.Sprintf("%q: %s", name, value)
					code, text := s.ask(t, operatorToken, "POST", "/api/v1"+c.path, fmt.Sprintf(c.body, member))
					isNamed := strings.Contains(text, name+" is empty") || strings.Contains(text, name+" must be a whole number")
					if code != 400 || !isNamed {
						t.Errorf("%s with %s: %d %.200s", c.path, member, code, text)
					}
				}
			}
		}
	}
	code, text := s.ask(t, operatorToken, "POST", "/api/v1/inbox/discard", `{"all": true, "filter": {"since": null}}`)
	says(t, code, text, 400, "since")
	code, text = s.ask(t, operatorToken, "GET", "/api/v1/dead-letters/tallies?action=discard&destination=", "")
	says(t, code, text, 400, "destination is empty")
	left := database.One[int](t, s.Database, `SELECT (SELECT count(*) FROM webhook_inbox WHERE status = 'QUARANTINED')
		+ (SELECT count(*) FROM cdc_relay.dead_letters WHERE state = 'DEAD')`)
	if left != 4 {
		t.Errorf("%d of 4 events are left", left)
	}
}

func TestEmptySelectorThatLosesNothingIsAWarning(t *testing.T) {
	t.Parallel()
	s := setup(t, operatorToken, reader)
	s.Inbound(t, "QUARANTINED", 2)
	for _, c := range []struct{ method, path, body, want string }{
		{"POST", "/inbox/discard", `{"filter": {"tenants": ["acme", ""]}, "reason": ""}`, `"discarded": 0`},
		{"GET", "/inbox?tenant=&after=", "", "repository"},
		{"POST", "/inbox/retry", `{"filter": {"tenants": [""]}}`, `"retried": 2`},
	} {
		code, text := s.ask(t, operatorToken, c.method, "/api/v1"+c.path, c.body)
		says(t, code, text, 200, c.want, `"warnings"`)
		if n := strings.Count(text, "empty"); n != 1 {
			t.Errorf("%s has %d warnings, want 1: %s", c.path, n, text)
		}
	}
}
