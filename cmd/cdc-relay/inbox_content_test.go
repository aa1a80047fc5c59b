package main

import (
	"encoding/csv"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/database"
)

func fileWith(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "payload.json")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestInboxCorrectKeepsTheOriginalAndSaysWhy(t *testing.T) {
	t.Parallel()
	s := open(t)
	s.editConfig(t, func(text string) string {
		return strings.Replace(text, "preset: github,", "preset: github, max_body: 100,", 1)
	})
	s.Inbound(t, "QUARANTINED", 1)
	id := database.One[string](t, s.Database, `SELECT id::text FROM webhook_inbox`)
	correct := "inbox correct " + id + " --reason typo --payload-file "
	for content, want := range map[string]string{
		"": "not JSON", `{"a": `: "not JSON", `"` + strings.Repeat("x", 99) + `"`: "max_body", "\xff": "line 1",
		`{"card": "‹redacted›"}`: "in place of a value",
	} {
		s.says(t, correct+fileWith(t, content), exitUsage, want)
	}
	file := fileWith(t, "\uFEFF{\r\n\"total\": 12.50}\r\n")
	s.says(t, "inbox correct "+id+" --payload-file "+file, exitUsage, "--reason")
	s.says(t, "inbox correct "+id+" --reason typo", exitUsage, "--payload-file")
	s.wantCount(t, 0, `cdc_relay.inbox_variants`)

	s.says(t, correct+file, 0, "is corrected", "cdc-relay inbox retry "+id)
	s.says(t, "inbox show --payload "+id, 0, "corrected", `"total": 12.50`, "original", "4111")
	if out := s.says(t, "inbox show --output json "+id, 0, "corrected_at"); strings.Contains(out, "4111") {
		t.Errorf("the original is shown without --payload:\n%s", out)
	}
	if got := s.audited(t, "--subject", id)[0]; got.Name != "inbox correct" || got.Reason != "typo" {
		t.Errorf("the entry is %+v", got)
	}
	s.Exec(t, `UPDATE webhook_inbox SET payload = '{}'`)
	s.says(t, "inbox show "+id, 0, "changed by SQL")

	s.says(t, "inbox discard "+id, 0)
	s.says(t, correct+file, 0, "cdc-relay inbox retry --state processed "+id)
	s.says(t, "inbox retry --state processed "+id, 0, "1 inbound event is pending")
	s.says(t, "erase --yes --event "+id, 0, "inbox_variants")
	s.wantCount(t, 0, `cdc_relay.inbox_variants`)
	s.says(t, correct+file, exitUsage, "erased")
}

func TestInboxExportIsRedactedAndKeepsTextAsText(t *testing.T) {
	t.Parallel()
	s := open(t)
	s.enable(t, "admin: { redact: [ $.card ] }\n")
	s.Inbound(t, "PROCESSED", 1)
	s.Inbound(t, "QUARANTINED", 1)
	const eventType = "=1+\"2\"\n3"
	id := database.One[string](t, s.Database,
		`UPDATE webhook_inbox SET event_type = $1 WHERE status = 'QUARANTINED' RETURNING id::text`, eventType)
	s.says(t, "inbox correct "+id+" --reason typo --payload-file "+fileWith(t, `{"card": "5500", "n": 1.50}`), 0)

	out := s.says(t, "inbox export", 0, "Exported 2 inbound events")
	rows, err := csv.NewReader(strings.NewReader(out)).ReadAll()
	if err != nil || len(rows) != 3 || strings.Contains(out, "4111111") || strings.Contains(out, `"5500`) {
		t.Fatalf("%v:\n%s", err, out)
	}
	for column, want := range map[string]string{
		"event_type": "'" + eventType, "payload": `{"n":1.50,"card":"‹redacted›"}`, "end_of_export": "2",
		"original_payload": `{"card":"‹redacted›"}`, "changed_by_sql": "",
	} {
		if got := rows[2][slices.Index(rows[0], column)]; got != want {
			t.Errorf("%s is %q, want %q", column, got, want)
		}
	}
	s.Exec(t, `UPDATE webhook_inbox SET payload = '[]' WHERE status = 'QUARANTINED'`)
	s.says(t, "inbox export --format jsonl --unredacted --state quarantined", 0, `"changed_by_sql":true`,
		`"original_payload":{"card":{"number":"4111111111111111"}}`, `"end_of_export":1`)

	folder := t.TempDir()
	for filter, want := range map[string]string{
		"--partner hbu": "did you mean hub?", "--state done": "no state", "--tenant=": "is empty",
		"--event-type [": "pattern",
	} {
		s.says(t, "inbox export --file "+folder+"/a.csv "+filter, exitUsage, want)
	}
	if left, err := os.ReadDir(folder); err != nil || len(left) > 0 {
		t.Errorf("a bad filter has left %v, %v", left, err)
	}
}

func TestInboxEntityIsSetOnlyIfItsNameFitsOne(t *testing.T) {
	t.Parallel()
	s := open(t)
	s.says(t, "inbox entity show 17", exitUsage, "inbox.machines")
	s.editConfig(t, func(text string) string {
		before, _, _ := strings.Cut(text, "inbox:")
		return before + `inbox:
  listen: "127.0.0.1:0"
  partners:
    - { name: hub, preset: woocommerce, secrets: [ x ], entity_key: [ "json:id" ] }
    - { name: own, preset: woocommerce, tenant_secrets: true, entity_key: [ "json:id" ] }
  machines:
    - { name: order, partners: [ hub ], states: [ new, paid ], initial: new,
        transitions: [ { event: paid, from: [ new ], to: paid } ] }
    - { name: cart, partners: [ own ], states: [ new, full ], initial: new,
        transitions: [ { event: filled, from: [ new ], to: full } ] }
`
	})
	s.Exec(t, `INSERT INTO webhook_inbox (id, partner_name, partner_event_id, entity_key, status, payload, headers)
		SELECT gen_random_uuid(), 'hub', tenant || status, '17', status, '{}',
			jsonb_build_object('Cdc-Relay-Tenant-Key', tenant)
		FROM unnest('{acme,bolt}'::text[]) tenant, unnest('{DEFERRED,QUARANTINED}'::text[]) status`)
	s.says(t, "inbox entity show 17", 0, "acme", "bolt", "never")
	s.says(t, "inbox entity show 18", 0, "No entity")
	for arguments, want := range map[string]string{
		"17 paid --reason lost":                        "several entities",
		"17 payed --tenant acme --reason lost":         "there are new, paid",
		"17 paid --tenant acne --reason lost":          "--create",
		"17 paid --tenant acme":                        "--reason",
		"17 paid --machine odrer --reason lost":        "there are order, cart",
		"18 paid --tenant acme --create --reason lost": "several entities",
	} {
		s.says(t, "inbox entity set "+arguments, exitUsage, want)
	}
	s.wantCount(t, 0, `cdc_relay.entity_states`)

	s.says(t, "inbox entity set 17 paid --tenant acme --reason lost", 0, "17 of tenant acme was new, and is paid now",
		"1 deferred event is pending", "inbox list --state quarantined --tenant acme --entity 17")
	s.wantCount(t, 1, `webhook_inbox WHERE status = 'DEFERRED' AND partner_event_id = 'boltDEFERRED'`)
	s.says(t, "inbox entity show 17 --tenant bolt --output json", 0, `"state": "new"`)
	s.says(t, "audit list --subject 17", 0, "inbox entity set", "from new to paid; 1 woken", "reason: lost")

	s.says(t, "inbox entity set 18 full --tenant acme --machine cart --create --reason older", 0, "acme/18")
	s.says(t, "inbox entity show 18 --tenant acme", 0, "acme/18", "full")
	s.says(t, "inbox entity show 18 --tenant bolt", 0, "no such entity")
}
