package terminal

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/fatih/color"

	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
)

// value is a text that depends on the Screen.
type value struct {
	text func(*Screen) string
	tone Tone
}

// Text returns the form of a value for this Screen, not yet escaped. A nil or zero time is empty.
func (s *Screen) Text(v any) string {
	switch v := v.(type) {
	case nil:
		return ""
	case value:
		return v.text(s)
	case []string:
		return strings.Join(v, ", ")
	case *time.Time:
		if v == nil {
			return ""
		}
		return s.Text(Time(v.UTC(), time.RFC3339Nano))
	}
	return fmt.Sprint(v)
}

// Either returns a value with one form for a pipe, and another for a terminal.
func Either(inPipe, onTerminal any) any {
	return value{tone: toneOf(onTerminal), text: func(s *Screen) string {
		if s.IsTerminal() {
			return s.Text(onTerminal)
		}
		return s.Text(inPipe)
	}}
}

// Detail returns a value that a terminal shows only with Verbose.
func Detail(v any) any {
	return value{text: func(s *Screen) string {
		if s.IsBrief() {
			return ""
		}
		return s.Text(v)
	}}
}

// Time returns a time that a pipe gets in a layout, and a terminal as "2 minutes ago (15:31:07 CET)".
func Time(t time.Time, layout string) any { return moment(t, layout, human.Time) }

// Ago is Time for a column, where a terminal gets only "2 minutes ago", unless it is Verbose.
func Ago(t time.Time, layout string) any {
	return value{text: func(s *Screen) string {
		if s.IsBrief() && !t.IsZero() {
			return human.Ago(s.Now().Sub(t))
		}
		return s.Text(moment(t, layout, human.Clock))
	}}
}

func moment(t time.Time, layout string, format func(t, now time.Time) string) any {
	return value{text: func(s *Screen) string {
		switch {
		case t.IsZero():
			return ""
		case s.IsTerminal():
			return format(t, s.Now())
		}
		return t.Format(layout)
	}}
}

// Count returns a number that a terminal gets with commas.
func Count[N human.Integer](n N) any { return Either(n, human.Count(n)) }

// JSON returns a document that a terminal gets indented if it is too long for the line of a field.
func JSON(text string) any {
	return value{text: func(s *Screen) string {
		var indented bytes.Buffer
		if !s.IsTerminal() || width(text) <= s.Width-17 || parse.Nesting([]byte(text)) > maxIndented ||
			json.Indent(&indented, []byte(text), "", "  ") != nil {
			return text
		}
		return indented.String()
	}}
}

// inProse finds the times and the long durations in a text, with the flag that they may be the value of.
var inProse = regexp.MustCompile(
	`(--[\w-]+[ =])?\b(\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[+-]\d\d:\d\d)|\d+h\d+m\d+s)\b`)

// Prose returns a sentence that JSON and alerts have too, so its times are RFC 3339. A terminal gets them in the zone
// of the reader, a duration such as 4800h0m9s in days, and "1 event(s)" as "1 event".
func Prose(text string) any {
	return Either(text, value{text: func(s *Screen) string {
		return inProse.ReplaceAllStringFunc(human.WithPlurals(text), func(found string) string {
			if t, err := time.Parse(time.RFC3339, found); err == nil {
				return human.Clock(t, s.Now())
			}
			if d, err := time.ParseDuration(found); err == nil && d >= 48*time.Hour {
				return human.Age(d)
			}
			return found
		})
	}})
}

// Tone is the meaning of a colour. The words always say the same.
type Tone int

// The tones.
const (
	Plain Tone = iota
	Good
	Caution
	Bad
	Faint
	Command
)

var colours = map[Tone]color.Attribute{
	Good: color.FgGreen, Caution: color.FgYellow, Bad: color.FgRed, Faint: color.Faint, Command: color.Bold,
}

// Of returns a value in the tone.
func (t Tone) Of(v any) any { return value{func(s *Screen) string { return s.Text(v) }, t} }

func toneOf(v any) Tone {
	toned, _ := v.(value)
	return toned.tone
}

func (s *Screen) paint(tone Tone, text string) string {
	if !s.Colours || tone == Plain || text == "" {
		return text
	}
	c := color.New(colours[tone])
	c.EnableColor() // The library would look at the standard output, even for the standard error.
	return c.Sprint(text)
}
