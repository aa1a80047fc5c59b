package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/operator"
)

// audited returns the entries that audit list prints.
func (s *shell) audited(t *testing.T, flags ...string) (entries []operator.Action) {
	t.Helper()
	code, out, errs := s.run(t, append([]string{"audit", "list", "--output=json"}, flags...)...)
	if err := json.Unmarshal([]byte(out), &entries); code != 0 || err != nil || entries == nil {
		t.Fatalf("audit list %q: exit code %d, %v:\n%s%s", flags, code, err, out, errs)
	}
	return entries
}

func TestEachCommandTakesAReasonUnlessItIsNotAudited(t *testing.T) {
	t.Parallel()
	reading := []string{"list", "show", "export", "causes", "check", "compare", "schema", "tail", "versions", "wait"}
	unaudited := []string{
		"alert test", "config", "demo", "demo receiver", "destination preview", "doctor", "event", "inbox work", "lambda",
		"manual", "probe", "reshard", "run", "signature sign", "signature verify", "status", "teardown", "version",
	}
	var visit func(*cobra.Command)
	visit = func(command *cobra.Command) {
		path := strings.TrimPrefix(command.CommandPath(), "cdc-relay ")
		isGroup := command.HasSubCommands() && !command.HasAvailableLocalFlags() || !command.HasParent()
		wanted := !isGroup && !slices.Contains(reading, command.Name()) && !slices.Contains(unaudited, path)
		if has := command.Flags().Lookup("reason") != nil; has != wanted {
			t.Errorf("%s has --reason: %t; add it to auditedCommands, or to this test's exceptions", path, has)
		}
		for _, sub := range command.Commands() {
			visit(sub)
		}
	}
	visit(newRootCommand())
}

func TestReasonOfEachCommandReachesTheAuditLog(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	s.editConfig(t, func(text string) string {
		return strings.Replace(text, "partners: [", "partners: [ { name: shops, preset: standard, tenant_secrets: true },", 1)
	})
	ids := s.Dead(t, "one", "DEAD", 2)
	s.Inbound(t, "QUARANTINED", 2)
	for _, c := range []struct{ line, name string }{
		{"destination add acme --url https://a.example/ --tenant acme", "destination add"},
		{"destination set acme --event-type a", "destination set"},
		{"destination rotate acme", "destination rotate"},
		{"destination seal", "destination seal"},
		{"destination pause acme", "destination pause"},
		{"destination resume --tenant acme", "destination resume"},
		{"destination disable acme", "destination disable"},
		{"destination enable acme", "destination enable"},
		{"destination remove acme", "destination remove"},
		{"checkpoint save here", "checkpoint save"},
		{"checkpoint drop here", "checkpoint drop"},
		{"dlq retry 1 --detach", "dlq retry"},
		{"dlq discard 2", "dlq discard"},
		{"recover --destination two --since 1h --include-unlogged --detach", "recover"},
		{"erase --event " + ids[0] + " --yes", "erase"},
		{"inbox retry --all", "inbox retry"},
		{"inbox discard --all --state pending", "inbox discard"},
		{"inbox tenant add shops acme", "inbox tenant add"},
		{"inbox tenant rotate shops acme", "inbox tenant rotate"},
		{"inbox tenant remove shops acme", "inbox tenant remove"},
	} {
		words, reason := strings.Fields(c.line), "ticket 7: \"=why\"\nof "+c.name
		before := len(s.audited(t))
		code, _, errs := s.run(t, append(words, "--reason", strings.Repeat("x", 2001))...)
		if code != exitUsage || !strings.Contains(errs, "the limit is 2000") || len(s.audited(t)) != before {
			t.Errorf("%s with a long reason: exit code %d: %s", c.line, code, errs)
		}
		code, out, errs := s.run(t, append(words, "--reason", reason)...)
		if got := s.audited(t)[0]; code != 0 || got.Name != c.name || got.Reason != reason {
			t.Errorf("%s: exit code %d, entry %q, reason %q:\n%s%s", c.line, code, got.Name, got.Reason, out, errs)
		}
	}
	s.says(t, "audit list", 0, `reason: ticket 7: "=why"`, "2 retried", "1 queued for a retry")
	s.says(t, "init --reason why", exitUsage, "--copy or --rename")
}

func TestAuditListFiltersAndWordsStoredEntries(t *testing.T) {
	t.Parallel()
	s := open(t)
	s.says(t, "audit list", 0, "The audit log is empty")
	s.Exec(t, `INSERT INTO cdc_relay.audit (at, actor, action, subject, detail, outcome) VALUES
		('2026-01-01Z', 'cli ada@a', 'dead-letters.replay', 'r1', '{}', '2 scheduled'),
		('2026-01-02Z', 'cli bob@a', 'inbox.replay', '', '{}', '3 replayed'),
		('2026-01-03Z', 'cli bob@a', 'inbox.replay_applied', '', '{}', '4 replayed'),
		('2026-01-04Z', 'cli ada@a', 'replay.start', 'r2', '{"source": "outbox"}', '5 to send'),
		('2026-01-05Z', 'portal acme', 'replay.start', 'r3', '{"tenant": "acme"}', 'queued'),
		('2026-01-06Z', 'cli ada@a', 'replay.start', 'r4', '{"source": "table", "filter": {"tenant": "a"}}', NULL),
		('2026-01-07Z', 'cli ada@a', 'destination.pause', 'billing', '{"because": "release"}', 'paused'),
		('2026-01-08Z', 'cli ada@a', 'destination.pause', 'billing-eu', '{}', 'paused'),
		('2026-01-09Z', 'cli ada@a', 'reported.send', '', '{"reason": "MISSED"}', '1 rows')`)
	for flags, want := range map[string]string{
		"--actor=bob":                            "[3 2]",
		"--actor=%":                              "[]",
		"--action=dlq retry":                     "[1]",
		"--action=dead-letters.replay":           "[1]",
		"--action=inbox retry":                   "[2]",
		"--action=inbox replay":                  "[3]",
		"--action=recover":                       "[5 4]",
		"--action=replay":                        "[6]",
		"--action=* retry|--action=replay":       "[6 2 1]",
		"--subject=billing":                      "[7]",
		"--since=2026-01-08T00:00:00Z":           "[9 8]",
		"--until=2026-01-02T00:00:00Z":           "[1]",
		"--actor=ada|--limit=2|--after=7":        "[6 4]",
		"--actor=bob|--action=destination pause": "[]",
	} {
		var got []int64
		for _, e := range s.audited(t, strings.Split(flags, "|")...) {
			got = append(got, e.ID)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s selects %v, want %s", flags, got, want)
		}
	}
	out := s.says(t, "audit list --verbose", 0, "2 queued for a retry", "3 retried", "4 replayed", "reason: release",
		`"cause": "MISSED"`, "running or interrupted")
	if strings.Contains(out, "reason: MISSED") {
		t.Errorf("a stored filter is shown as a reason:\n%s", out)
	}
	s.says(t, "audit show 7", 0, "destination pause", "billing", "release")
	s.says(t, "audit show 10", exitFailed, "no entry 10")
	s.says(t, "audit list --limit 2", 0, "--after 8")
	s.says(t, "audit list --action retry", 0, "No entry matches", "dlq retry")
	s.says(t, "audit list --limit 0", exitUsage, "limit")
	s.says(t, "audit list --action [", exitUsage, "pattern")
}

func TestReportedRefusesACauseAsItsReason(t *testing.T) {
	t.Parallel()
	s := open(t)
	for _, flags := range []string{
		"--reason MISSED", "--reason MISSED --send", "--reason missed --dismiss", "--reason MISED --send",
		"--reason MISSED,ATTACHED --send", "--reason= --send", "--reason ZERO_MARK --outbox outbox_events --send",
	} {
		s.says(t, "reported "+flags, exitUsage, "--cause")
	}
	s.wantCount(t, 0, `cdc_relay.audit`)
}
