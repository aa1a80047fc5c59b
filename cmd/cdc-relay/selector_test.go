package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/cdc-relay/cdc-relay/test/database"
)

// unsent counts what a command could give up.
func (s *shell) unsent(t *testing.T) int {
	return database.One[int](t, s.Database, `SELECT (SELECT count(*) FROM webhook_inbox WHERE status <> 'PROCESSED')
		+ (SELECT count(*) FROM cdc_relay.dead_letters WHERE state <> 'DISCARDED')`)
}

func TestG2EmptySelectorWidensNoLoss(t *testing.T) {
	t.Parallel()
	s := open(t)
	s.Inbound(t, "QUARANTINED", 2)
	event := s.Dead(t, "one", "DEAD", 2)[0]
	for line, others := range map[string][]string{ // with the flags that select nothing
		"inbox discard --all":          {"reason"},
		"dlq discard --all":            {"reason"},
		"erase --yes --event=" + event: {"reason", "event"},
		"reported --dismiss":           {"limit"},
		"destination remove --yes":     nil,
	} {
		words := strings.Fields(line)
		command, _, err := newRootCommand().Find(words)
		if err != nil {
			t.Fatal(err)
		}
		command.LocalFlags().VisitAll(func(flag *pflag.Flag) {
			if flag.Value.Type() == "bool" || slices.Contains(others, flag.Name) {
				return
			}
			code, out, errs := s.run(t, append(words, "--"+flag.Name, "")...)
			if code != exitUsage || !strings.Contains(errs, flag.Name+" is empty") {
				t.Errorf("%s with an empty --%s: exit code %d, want %d:\n%s%s", line, flag.Name, code, exitUsage, out, errs)
			}
		})
	}
	s.says(t, "reported --dismiss --reason MISSED --reason=", exitUsage, "--reason is empty")
	s.says(t, "inbox discard --all --state ,", exitUsage, "--state is empty")
	s.says(t, "inbox discard --partner hub --tenant= --dry-run", exitUsage, "--tenant is empty")
	for _, line := range []string{"inbox discard --all", "dlq discard --all", "replay cancel", "checkpoint drop"} {
		if code, out, _ := s.run(t, append(strings.Fields(line), "")...); code == exitDone {
			t.Errorf("%s with an empty argument has succeeded: %s", line, out)
		}
	}
	if left := s.unsent(t); left != 4 {
		t.Errorf("%d of 4 events are left", left)
	}
}

func TestEmptySelectorThatLosesNothingIsAWarning(t *testing.T) {
	t.Parallel()
	s := open(t)
	s.Inbound(t, "QUARANTINED", 2)
	s.Dead(t, "one", "DEAD", 2)
	s.says(t, "inbox discard --tenant acme --tenant=", 0, "warning: an empty value of --tenant is ignored", "0 discarded")
	s.says(t, "inbox list --tenant=", 0, "warning: --tenant is empty", "repository")
	s.says(t, "dlq list --since=", 0, "warning: --since is empty", "order.paid")
	s.says(t, "dlq list --state=", 0, "warning: --state is empty", "order.paid")
	s.says(t, "reported --outbox=", 0, "warning: --outbox is empty")
	s.says(t, "inbox retry --partner hub --entity=", 0, "warning: --entity is empty", "2 retried")
	s.says(t, "dlq discard --all --reason=", 0, "2 discarded")
}
