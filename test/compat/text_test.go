package compat

import (
	"context"
	"regexp"
	"strings"
)

// text notes what a command prints into a pipe, which scripts may read: each line with its number, and their count.
// With Only, it notes just the matching parts, for a command whose other output depends on the machine.
func (p *player) text(s step) error {
	ctx, cancel := context.WithTimeout(p.t.Context(), patience)
	defer cancel()
	command := p.command(ctx, strings.Fields(withSoon(p.fill(s.Text)))...)
	stdout, err := command.Output()
	if err != nil && !s.Refused {
		return err
	}
	p.note("exit code %d", command.ProcessState.ExitCode())
	text := withoutVariation(string(stdout))
	if s.Only != "" {
		for _, part := range regexp.MustCompile("(?m)"+s.Only).FindAllString(text, -1) {
			p.note("has %s", strings.TrimSpace(part))
		}
		return nil
	}
	lines := 0
	for line := range strings.Lines(text) {
		lines++
		p.note("%d|%s|", lines, strings.TrimSuffix(line, "\n"))
	}
	p.note("%d lines", lines)
	return nil
}

// variations are the parts of a text that differ from run to run. Each replacement names the format, so that a change
// of the format shows. The padding of a column depends on the widths of its values.
var variations = []struct {
	pattern *regexp.Regexp
	becomes string
}{
	{regexp.MustCompile(`127\.0\.0\.1:\d+`), "<address>"},
	{regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z`), "<RFC 3339>"},
	{regexp.MustCompile(`\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(\.\d+)?`), "<date and time>"},
	{regexp.MustCompile(`\w{3}, \d\d \w{3} \d{4} [\d:]+ GMT`), "<HTTP date>"},
	{regexp.MustCompile(`\b\d+ (second|minute)s?\b`), "<duration in words>"},
	{regexp.MustCompile(`--selected \w+`), "--selected <digest>"},
	{regexp.MustCompile(`cli \S+@\S+`), "cli <user>@<host>"},
	{regexp.MustCompile(`version \d+\b`), "version <number>"},
	{regexp.MustCompile(`\b[0-9A-F]+/[0-9A-F]{6,}\b`), "<LSN>"},
	{regexp.MustCompile(`\b(\d+h)?(\d+m)?\d+(\.\d+)?( ?ms|µs|s)\b`), "<duration>"},
	{regexp.MustCompile(`\b\d+(\.\d+)? (bytes|[kM]i?B)\b`), "<size>"},
	{regexp.MustCompile(`whsec_[\w+/=]{20,}`), "<secret>"},
	{regexp.MustCompile(`v1,[\w+/=]{20,}`), "<signature>"},
	{regexp.MustCompile(`\b1\d{9}\b`), "<Unix time>"},
	{regexp.MustCompile(`\b0\.\d+\.\d\b`), "<version>"},
	{regexp.MustCompile(`  +`), "  "},
}

func withoutVariation(text string) string {
	for _, v := range variations {
		text = v.pattern.ReplaceAllString(text, v.becomes)
	}
	return scrub(text)
}
