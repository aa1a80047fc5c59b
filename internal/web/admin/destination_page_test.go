package admin_test

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/database"
)

var (
	listedEvent = regexp.MustCompile(`<th scope="row"><a href="[./]+events\?outbox_id=([^"]*)"`)
	olderPage   = regexp.MustCompile(`rel="next" href="([^"#]*)`)
)

// listedEvents follows the links to older deliveries, and returns the ids of all pages.
func (s *site) listedEvents(t *testing.T, path string) (ids []string) {
	t.Helper()
	for {
		text := s.pageHas(t, path)
		for _, found := range listedEvent.FindAllStringSubmatch(text, -1) {
			ids = append(ids, found[1])
		}
		next := olderPage.FindStringSubmatch(text)
		if next == nil {
			return ids
		}
		path = next[1]
	}
}

func TestDestinationListsEachDeliveryOnce(t *testing.T) {
	t.Parallel()
	s := setup(t, "", "")
	s.ask(t, "", "POST", "/api/v1/destinations", `{"name": "acme", "url": "https://example.com"}`)
	// Of 40 events every third is dead or parked, and every fourth is of another type. The deliveries to "two" lie
	// between them, and are more than one step reads.
	s.Exec(t, `CREATE TABLE e AS SELECT n, lpad(n::text, 32, '0')::uuid AS id, '0/100'::pg_lsn + n / 2 * 2 AS lsn,
			CASE WHEN n % 4 = 0 THEN 'user.created' ELSE 'order.paid' END AS type FROM generate_series(1, 40) n;
		INSERT INTO outbox_events (id, aggregate_id, event_type, payload) SELECT id, id, type, '{}' FROM e;
		CREATE TABLE d AS SELECT 'one' AS name, '' AS id UNION SELECT name, id FROM cdc_relay.destinations`)
	s.Exec(t, `INSERT INTO cdc_relay.deliveries
			(outbox_id, destination, destination_id, commit_lsn, tx_index, delivered_at, attempts)
		SELECT e.id::text, name, d.id, lsn, n, now(), 1 FROM e, d WHERE n % 3 <> 0
		UNION ALL SELECT 'x', 'two', '', '0/110', 100 + n, now(), 1 FROM generate_series(1, 51000) n
		UNION ALL SELECT 'of an earlier acme', 'acme', repeat('0', 32), '0/110', 0, now(), 1;
		INSERT INTO cdc_relay.dead_letters (outbox_id, destination, destination_id, state, reason, commit_lsn, tx_index,
			committed_at, payload_kind, event_type, aggregate_id)
		SELECT e.id, name, d.id, (ARRAY['DEAD', 'SCHEDULED'])[n % 2 + 1], '', lsn, n, now(), 'json', type, e.id
		FROM e, d WHERE n % 3 = 0`)
	id := func(n int) string { return fmt.Sprintf("00000000-0000-0000-0000-%012d", n) }
	for query, selects := range map[string]func(int) bool{
		"":                         func(int) bool { return true },
		"state=DELIVERED":          func(n int) bool { return n%3 != 0 },
		"state=DEAD":               func(n int) bool { return n%6 == 0 },
		"event_type=user.*":        func(n int) bool { return n%4 == 0 },
		"outbox_id=" + id(2):       func(n int) bool { return n == 2 },
		"aggregate_id=" + id(3):    func(n int) bool { return n == 3 },
		"range=week&state=DELAYED": func(int) bool { return false },
	} {
		var want []string
		for n := 40; n > 0; n-- {
			if selects(n) {
				want = append(want, id(n))
			}
		}
		for _, name := range []string{"one", "acme"} {
			if got := s.listedEvents(t, "/destinations/"+name+"?"+query); !slices.Equal(got, want) {
				t.Errorf("%s with %q lists %v, want %v", name, query, got, want)
			}
		}
	}
	for _, query := range []string{"range=year", "state=odd", "after=x", "after=-1-0", "event_type=%5B"} {
		if code, _ := s.open(t, "/destinations/one?"+query); code != 400 {
			t.Errorf("%s: got %d, want 400", query, code)
		}
	}
}

func TestOneDeliveredEventIsReplayed(t *testing.T) {
	t.Parallel()
	s := setup(t, "", "")
	ids := s.Insert(t, "order.paid", 3, "a")
	for _, id := range ids { // They have the same position, type and aggregate.
		s.logDelivery(t, id, "one", "0")
	}
	s.Exec(t, `DELETE FROM outbox_events WHERE id::text = $1`, ids[2])
	s.pageHas(t, "/events?outbox_id="+ids[0], `action="./events/replay"`)
	for _, c := range []struct {
		name, id string
		code     int
		want     string
	}{
		{"one", ids[0], 200, "will be replayed to one"},
		{"two", ids[0], 400, "has no delivery of it"},
		{"one", "", 400, "has no delivery of it"},
		{"one", ids[2], 400, "its outbox row is gone"},
		{"nobody", ids[0], 404, "no such destination"},
	} {
		code, text := s.send(t, "/events/replay", url.Values{"name": {c.name}, "outbox_id": {c.id}})
		says(t, code, text, c.code, c.want)
	}
	parked := database.One[string](t, s.Database, `SELECT string_agg(outbox_id, ' ') FROM cdc_relay.dead_letters
		WHERE state = 'SCHEDULED' AND destination = 'one' AND replay_id IS NOT NULL`)
	if parked != ids[0] {
		t.Errorf("%s will be sent, want only %s", parked, ids[0])
	}
	s.pageHas(t, "/audit", ">replay<", ids[0])
}

func TestDeadLettersOpenOnDeadOnes(t *testing.T) {
	t.Parallel()
	s := setup(t, "", "")
	s.Dead(t, "one", "DEAD", 1)
	s.Dead(t, "one", "SCHEDULED", 1)
	s.Dead(t, "one", "DELAYED", 1)
	if text := s.pageHas(t, "/dead-letters", `/dead-letters/1"`, "action=replay&state=DEAD"); strings.Contains(text,
		`/dead-letters/2"`) {
		t.Error("the list of dead letters has a parked event")
	}
	s.pageHas(t, "/dead-letters?destination=one", `/dead-letters/1"`, `/dead-letters/2"`)
	s.pageHas(t, "/dead-letters?state=DELAYED", "Delayed events", `/dead-letters/3"`, "Discard all matching")
	s.pageHas(t, "/", "not due yet")
	s.reads(t, "/destinations/one?state=DELAYED", "Parked 1 Dead letters 1 Delayed 1")
}

func TestOpenPageAsksForChangesWithoutTheDatabase(t *testing.T) {
	t.Parallel()
	s := setup(t, "", "")
	s.pageHas(t, "/", `data-changes="0"`)
	s.Exec(t, `DROP SCHEMA cdc_relay CASCADE`)
	s.pageHas(t, "/changes", "0")
	s.changed.Send()
	s.pageHas(t, "/changes", "1")
	s.pageHas(t, "/changes", "1")
}

func TestInboxPageShowsOutcomesAndReplaysAppliedEvents(t *testing.T) {
	t.Parallel()
	s := setup(t, "", "")
	s.Inbound(t, "PROCESSED", 3)
	s.Exec(t, `UPDATE webhook_inbox SET outcome = (ARRAY['APPLIED', 'APPLIED', 'REJECTED'])[seq]`)
	s.pageHas(t, "/inbox?status=PROCESSED", ">applied<", ">rejected<")
	if text := s.pageHas(t, "/inbox?outcome=APPLIED", "Replay all matching"); strings.Contains(text, ">rejected<") {
		t.Error("the applied events include a rejected one")
	}
	form := fields(s.pageHas(t, "/inbox/confirm?action=replay_applied&outcome=APPLIED", "Replay 2"))
	form.Set("action", "replay_applied")
	code, text := s.send(t, "/inbox/act", form)
	says(t, code, text, 200, "2 will be replayed")
	s.pageHas(t, "/inbox?status=PENDING", "in a replay")
}

func TestRotationWithoutOverlapNeedsConsent(t *testing.T) {
	t.Parallel()
	s := setup(t, "", "")
	code, text := s.ask(t, "", "POST", "/api/v1/destinations",
		`{"name": "acme", "url": "https://a", "settings": {"signature": ["github", "standard"]}}`)
	says(t, code, text, 200)
	code, text = s.ask(t, "", "POST", "/api/v1/destinations/acme/rotate", `{}`)
	says(t, code, text, 400, "X-Hub-Signature-256")
	code, text = s.ask(t, "", "POST", "/api/v1/destinations/acme/rotate", `{"force": true}`)
	says(t, code, text, 200, `"secrets": 2`)
	s.pageHas(t, "/destinations/acme", "only one signature fits", `name="force"`)
	code, text = s.send(t, "/destinations/rotate", url.Values{"name": {"acme"}, "force": {"true"}})
	says(t, code, text, 200, "whsec_")
}
