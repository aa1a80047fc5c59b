package logging

import (
	"errors"
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

func TestTextFromOutsideBeginsNoLine(t *testing.T) {
	t.Parallel()
	const forged = "x\n2026-01-01T00:00:00Z INF Ready\r\x1b[2J\u202e"
	var out strings.Builder
	log, _ := New(Options{Out: &out, IsConsole: true})
	log.Warn().Msg("the server warns: " + forged)
	log.Warn().Str("destination", forged).Str("last_error", forged).Msg("a delivery failed")
	log.Warn().Str("tenant", forged).Strs("ids", []string{forged}).Err(errors.New(forged)).Msg("any")
	if got := out.String(); strings.Count(got, "\n") != 3 || strings.ContainsAny(got, "\r\x1b\u202e") {
		t.Errorf("the log has %q", got)
	}
}

func TestNoColorTurnsColoursOff(t *testing.T) {
	for value, want := range map[string]bool{"": true, "1": false} {
		t.Setenv("NO_COLOR", value)
		var out strings.Builder
		log, _ := New(Options{Out: &out, IsConsole: true, IsTerminal: true})
		log.Info().Msg("stopped")
		if strings.Contains(out.String(), "\x1b[") != want {
			t.Errorf("with NO_COLOR=%s the log has %q", value, out.String())
		}
	}
}

func TestReadyCountsManyDestinations(t *testing.T) {
	t.Parallel()
	got := ready(fields{
		"role": "leader", "static_destinations": []any{"a", "b", "c", "d", "e", "f", "g"},
		"paused_destinations": []any{"g"}, "destinations_table": true,
	})
	const want = "Ready: delivering to 6 destinations and the dynamic destinations; deliveries to g are paused"
	if got != want {
		t.Errorf("the line is %q, want %q", got, want)
	}
}

func TestEachSentenceBelongsToAMessage(t *testing.T) {
	t.Parallel()
	for message := range sentences {
		search := exec.Command("git", "-C", "../../..", "grep", "-qF", strconv.Quote(message),
			"--", "*.go", ":!*_test.go", ":!test", ":!*/logging/wording.go")
		if err := search.Run(); err != nil {
			t.Errorf("no code logs %q: %v", message, err)
		}
	}
}
