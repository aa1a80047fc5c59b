package main

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/test/kit"
)

func TestCommandsEscapeTextsOfEventsAndReceivers(t *testing.T) {
	t.Parallel()
	s := open(t)
	s.Dead(t, "one", "DEAD", 1)
	s.Exec(t, `UPDATE cdc_relay.dead_letters SET event_type = e'\x1b[2Jpaid', reason = e'\x1b]0;owned\x07',
		attempts = '[{"at": "2026-01-01T00:00:00Z", "error": "\u001b[1A", "answer": "\u001b[1A"}]'`)
	s.Inbound(t, "QUARANTINED", 1)
	s.Exec(t, `UPDATE webhook_inbox SET event_type = e'\x1b[2Jpush', last_error = e'\x1b[2J'`)
	for _, line := range []string{"dlq list", "dlq show 1 --payload", "inbox list"} {
		out := s.says(t, line, 0, `\x1b[2Jp`)
		if strings.Contains(out, "\x1b") {
			t.Errorf("%s prints control characters: %q", line, out)
		}
	}
	s.says(t, "dlq list --output json", 0, `\u001b[2Jpaid`)
}

func TestPipeGetsTheWordsOfATerminal(t *testing.T) {
	t.Parallel()
	s := open(t)
	s.Dead(t, "one", "DEAD", 2)
	s.Inbound(t, "QUARANTINED", 1)
	s.Exec(t, `UPDATE cdc_relay.dead_letters SET event_type = 'paid', reason = 'gone',
			created_at = now() - interval '3 days';
		UPDATE webhook_inbox SET received_at = now() - interval '3 days'`)
	colors, rate := regexp.MustCompile(`\x1b\[[\d;]*m`), regexp.MustCompile(`(?s)current\s.*?without\s+a\s+relay`)
	wordsOf := func(text string) []string { // The rate of WAL that doctor measures differs between two runs.
		return strings.Fields(rate.ReplaceAllString(colors.ReplaceAllString(text, ""), ""))
	}
	for _, line := range []string{
		"config check", "status", "doctor", "dlq list", "dlq list --limit 1", "dlq list --destination two", "dlq causes",
		"dlq retry --all --dry-run", "inbox list", "replay list", "destination resume one", "destination show unknown",
	} {
		args := append(strings.Fields(line), "--config", s.config)
		var piped strings.Builder
		execute(t.Context(), args, &piped, &piped)

		reader, program := kit.OpenTerminal(t)
		execute(t.Context(), args, program, program)
		program.Close()
		shown, _ := io.ReadAll(reader) // It ends with EIO.
		isSame := func(inPipe, onTerminal string) bool {
			beginning, isCut := strings.CutSuffix(onTerminal, "…")
			return inPipe == onTerminal || isCut && strings.HasPrefix(inPipe, beginning)
		}
		if !slices.EqualFunc(wordsOf(piped.String()), wordsOf(string(shown)), isSame) {
			t.Errorf("%s prints to a pipe\n%s\nand to a terminal\n%s", line, &piped, shown)
		}
	}
}

func TestConsoleLogHasNoColoursInAFile(t *testing.T) {
	t.Parallel()
	var file strings.Builder
	c, cfg := &call{Command: &cobra.Command{}}, config.Default()
	c.SetErr(&file)
	cfg.Log.Format = "console"
	log := c.serviceOptions(cfg).Log
	log.Warn().Str("destination", "billing").Msg("a delivery failed")
	if _, got, _ := strings.Cut(file.String(), " "); got != "WRN a delivery failed destination=billing\n" {
		t.Errorf("the log has %q", file.String())
	}
}
