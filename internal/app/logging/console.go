package logging

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
)

// newConsole returns a writer that turns JSON lines into text.
func newConsole(out io.Writer, isTerminal bool) io.Writer {
	return zerolog.ConsoleWriter{
		Out: out, TimeFormat: time.RFC3339, NoColor: !isTerminal || os.Getenv("NO_COLOR") != "",
		FieldsExclude: []string{causeField, "task", "failing", "failures"},
		FormatPrepare: func(all map[string]any) error {
			// zerolog quotes the values of fields, but not the message, which may have text from outside.
			all[zerolog.MessageFieldName] = terminal.Escape(reword(all))
			return nil
		},
	}
}

// fields are those of a line. Its methods remove the field that they return, because the sentence then has the value.
type fields map[string]any

// text returns "" for a missing field.
func (f fields) text(name string) string {
	value := f[name]
	delete(f, name)
	if value == nil {
		return ""
	}
	return fmt.Sprint(value)
}

func (f fields) isTrue(name string) bool { return f.text(name) == "true" }

// duration reads a number of milliseconds, and rounds it for people.
func (f fields) duration(name string) string {
	d, _ := time.ParseDuration(f.text(name) + "ms") // zerolog writes valid numbers.
	if d >= time.Second {
		return d.Round(time.Second).String()
	}
	return d.Round(time.Millisecond).String()
}

func (f fields) list(name string) (items []string) {
	values, _ := f[name].([]any)
	delete(f, name)
	for _, value := range values {
		items = append(items, fmt.Sprint(value))
	}
	return items
}

func (f fields) drop(names ...string) {
	for _, name := range names {
		delete(f, name)
	}
}

// inform shows good news as information. The JSON log has them as warnings, beside the bad news that they end.
func (f fields) inform() {
	if f[zerolog.LevelFieldName] == zerolog.LevelWarnValue {
		f[zerolog.LevelFieldName] = zerolog.LevelInfoValue
	}
}
