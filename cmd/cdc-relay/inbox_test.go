package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/database"
)

// openWithOutcomes returns a shell whose inbox has two applied events, a stale, a rejected and a quarantined one.
func openWithOutcomes(t *testing.T) *shell {
	t.Helper()
	s := open(t)
	s.Inbound(t, "PROCESSED", 4)
	s.Inbound(t, "QUARANTINED", 1)
	s.Exec(t, `UPDATE webhook_inbox SET partner_event_id = 'evt_' || seq,
		outcome = (ARRAY['APPLIED', 'APPLIED', 'STALE', 'REJECTED'])[seq]`)
	return s
}

func TestInboxListShowsAndFiltersOutcomes(t *testing.T) {
	t.Parallel()
	s := openWithOutcomes(t)
	s.says(t, "inbox list --status processed", 0, "OUTCOME", "APPLIED", "STALE", "REJECTED")
	if out := s.says(t, "inbox list --outcome stale", 0, "evt_3"); strings.Count(out, "evt_") != 1 {
		t.Errorf("want only the stale event:\n%s", out)
	}
	s.says(t, "inbox list --outcome odd", 2, "APPLIED STALE")
	s.says(t, "inbox retry --all --outcome applied,rejected", 0, "1 retried")
	s.says(t, "inbox retry --all --output json", 0, `"retried": 1`)
	s.says(t, "inbox show evt_5", 0, "PENDING", "RETRIED")
}

func TestInboxShowTakesThePartnersID(t *testing.T) {
	t.Parallel()
	s := openWithOutcomes(t)
	s.says(t, "inbox show evt_3", 0, "PROCESSED STALE")
	const delivery, unknown = "72d3162e-cc78-11e3-81ab-4c9367dc0958", "11111111-1111-1111-1111-111111111111"
	s.Exec(t, `UPDATE webhook_inbox SET partner_event_id = $1 WHERE seq = 4`, delivery)
	s.says(t, "inbox show "+delivery, 0, "PROCESSED REJECTED")
	s.Exec(t, `UPDATE webhook_inbox SET partner_name = 'shop', partner_event_id = 'evt_1' WHERE seq = 2`)
	for id, want := range map[string]int{"x": 2, "": 2, "evt_1": 2, unknown: 1} {
		if code, _, errs := s.run(t, "inbox", "show", id); code != want || strings.Contains(errs, "--partner") {
			t.Errorf("%q: exit code %d, want %d and no flag of another command:\n%s", id, code, want, errs)
		}
	}
}

func TestInboxReplaysExactlyThePreviewedEvents(t *testing.T) {
	t.Parallel()
	s := openWithOutcomes(t)
	pending := func() string {
		return database.One[string](t, s.Database, `SELECT coalesce(string_agg(partner_event_id, ' ' ORDER BY seq), '')
			FROM webhook_inbox WHERE status = 'PENDING'`)
	}
	s.says(t, "inbox replay --applied --yes", 2, "select inbound events")
	s.says(t, "inbox replay --all --yes", 2, "needs --applied")
	s.says(t, "inbox replay --applied --all --yes --dry-run", 0, "2 would be replayed", "3 skipped")
	_, _, errs := s.run(t, "inbox", "replay", "--applied", "--partner", "hub")
	selected := regexp.MustCompile(`\{\[.*\}`).FindString(errs)
	if selected == "" || pending() != "" {
		t.Fatalf("the preview made %q pending, and printed:\n%s", pending(), errs)
	}
	s.Exec(t, `UPDATE webhook_inbox SET status = 'PROCESSED', outcome = 'APPLIED' WHERE seq = 5`)
	s.says(t, "inbox replay --applied --partner hub --yes --selected "+selected, 0, "2 replayed")
	if got := pending(); got != "evt_1 evt_2" {
		t.Errorf("pending are %q, want the two of the preview", got)
	}
	s.says(t, "inbox list", 0, "(replay)")
	audited := database.One[string](t, s.Database, `SELECT concat_ws(' ', action, detail->>'selected', outcome)
		FROM cdc_relay.audit`)
	s.says(t, "inbox discard --all --status pending,deferred --outcome applied", 0, "2 discarded")
	if audited != "inbox.replay_applied "+selected+" 2 replayed" {
		t.Errorf("the audit log has %q", audited)
	}
}

func TestInboxRetryCountsAndSkipsOvertakenEvents(t *testing.T) {
	t.Parallel()
	s := open(t)
	s.Inbound(t, "PROCESSED", 1)
	s.Inbound(t, "QUARANTINED", 4)
	s.Inbound(t, "PROCESSED", 3)
	s.Exec(t, `UPDATE webhook_inbox SET entity_key = ('{a,a,b,c,NULL,b,c,NULL}'::text[])[seq],
		outcome = CASE WHEN seq = 7 THEN 'REJECTED' WHEN status = 'PROCESSED' THEN 'APPLIED' END`)
	s.says(t, "inbox retry --all --dry-run", 0, "4 would be retried", "1 overtaken", "--skip-overtaken")
	s.says(t, "inbox retry --all --skip-overtaken", 0, "3 retried", "1 left out")
	s.says(t, "inbox retry --entity b --output json", 0, `"retried": 1`, `"overtaken": 1`)
}

func TestInboxShowsAndErasesQueryAndVariants(t *testing.T) {
	t.Parallel()
	s := openWithOutcomes(t)
	s.Exec(t, `UPDATE webhook_inbox SET headers = '{"Cdc-Relay-Query": "name=Ann"}';
		INSERT INTO cdc_relay.inbox_variants (inbox, event_id, digest, payload, body, headers)
		SELECT tableoid, id, '', '{"name": "Ann"}', '', headers FROM webhook_inbox`)
	s.says(t, "inbox show evt_1 --payload", 0, "name=Ann", `"Ann"`)
	out := s.says(t, "inbox show evt_1", 0, "variant 1") + s.says(t, "inbox show evt_1 --output json", 0, "variants")
	s.says(t, "erase --event evt_1 --yes", 0, "inbox_variants")
	out += s.says(t, "inbox show evt_1 --payload", 0, "ERASED")
	left := database.One[int](t, s.Database, `SELECT count(*) FROM cdc_relay.inbox_variants`)
	if strings.Contains(out, "Ann") || left != 4 {
		t.Errorf("%d variants are left, want 4, and no name in:\n%s", left, out)
	}
}
