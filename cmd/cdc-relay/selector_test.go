package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

// eachFlag calls visit for each flag with a value of each command, also of those that are added later.
func eachFlag(command *cobra.Command, visit func(command *cobra.Command, path string, flag *pflag.Flag)) {
	path := strings.TrimPrefix(command.CommandPath(), "cdc-relay ")
	command.LocalNonPersistentFlags().VisitAll(func(flag *pflag.Flag) {
		if flag.Value.Type() != "bool" {
			visit(command, path, flag)
		}
	})
	for _, sub := range command.Commands() {
		eachFlag(sub, visit)
	}
}

// isText reports whether a flag has a note or a cursor, and so selects nothing.
func isText(flag string) bool {
	return slices.Contains([]string{"after", "label", "reason", "user"}, flag)
}

// widest returns the command line that reaches as many events as it can, without one flag.
func widest(command *cobra.Command, path, without string) []string {
	words := append(strings.Fields(path), "--output=json")
	for _, name := range []string{"all", "yes", "applied", "detach", "send"} {
		if command.Flags().Lookup(name) != nil {
			words = append(words, "--"+name)
		}
	}
	needed := map[string][]string{
		"replay": {"--since=1h"}, "recover": {"--since=1h", "--destination=one"}, "erase": {"--aggregate-id=repository"},
		"destination set": {"acme"}, "destination add": {"new", "--url=https://new.example/"},
	}
	for _, word := range needed[path] {
		if !strings.HasPrefix(word, "--"+without+"=") {
			words = append(words, word)
		}
	}
	return words
}

func TestG9EmptyOrUnknownValueOfAnyFlagReachesNoBystander(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	s.says(t, "destination add acme --url https://a.example/ --tenant acme --event-type a --aggregate-type a "+
		"--expression true", 0)
	state := s.Bystander(t)
	before := state()
	try := func(words []string) (code int, errs string) {
		t.Helper()
		code, out, errs := s.run(t, words...)
		if now := state(); now != before || strings.Contains(out, installed.BystanderType) {
			t.Errorf("%q has reached a bystander:\n%.300s", words, out)
			before = now
		}
		return code, errs
	}
	// These commands run until they are stopped, or work on the whole installation.
	others := []string{"run", "demo", "demo receiver", "tail", "inbox tail", "inbox work", "init"}
	eachFlag(newRootCommand(), func(command *cobra.Command, path string, flag *pflag.Flag) {
		if isText(flag.Name) {
			return
		}
		name := "--" + flag.Name
		if slices.Contains(others, path) {
			code, _, errs := s.run(t, append(strings.Fields(path), name, "", "--help")...)
			if code != exitUsage || !strings.Contains(errs, name) {
				t.Errorf("%s accepts an empty %s", path, name)
			}
			return
		}
		words := widest(command, path, flag.Name)
		for _, empty := range []string{"", " "} {
			code, errs := try(append(words, name, empty))
			if code != exitUsage || !strings.Contains(strings.ReplaceAll(errs, "_", "-"), flag.Name) {
				t.Errorf("%s with %s %q: exit code %d, want %d:\n%s", path, name, empty, code, exitUsage, errs)
			}
		}
		if path != "destination add" && path != "destination set" { // Any text is a tenant or a type to them.
			try(append(words, name, "nobody"))
		}
	})

	// Without the flag, the same command lines do reach the events.
	for _, path := range []string{"dlq list", "event list", "inbox list", "replay", "recover", "dlq retry", "erase"} {
		command, _, err := newRootCommand().Find(strings.Fields(path))
		if err != nil {
			t.Fatal(err)
		}
		_, out, errs := s.run(t, widest(command, path, "")...)
		if state() == before && !strings.Contains(out, installed.BystanderType) {
			t.Errorf("%s reaches no event:\n%s%s", path, out, errs)
		}
		before = state()
	}
}

func TestValuesThatCantBeMeantAreRefused(t *testing.T) {
	t.Parallel()
	s := open(t)
	state := s.Bystander(t)
	before := state()
	for line, want := range map[string]string{
		"inbox discard --all --state ,":                    "--state is empty",
		"inbox retry --tenant acme --tenant=":              "--tenant is empty",
		"dlq discard --all ":                               "argument 1 is empty",
		"dlq retry --all --detach --since 1m --since 1h":   "--since takes one value",
		"erase --yes --tenant a --partner b --partner hub": "--partner takes one value",
		"replay --since 1h --destination onw --detach":     "did you mean one?",
		"dlq discard --destination onw":                    "did you mean one?",
		"dlq list --destination x*":                        "no such destination",
		"dlq list --since 2999-01-01":                      "in the future",
		"dlq list --event-type [":                          "pattern",
		"destination list --state pasued":                  "did you mean paused?",
		"inbox list --partner hbu":                         "no such partner",
	} {
		s.says(t, line, exitUsage, want)
	}
	if state() != before {
		t.Error("a refused command has changed events")
	}
	s.wantCount(t, 0, `cdc_relay.replays`)
	s.says(t, "destination list --after=", 0, "one")
	s.says(t, "dlq discard --all --reason= --since 1h --since 1h", 0, "1 event is discarded")
}
