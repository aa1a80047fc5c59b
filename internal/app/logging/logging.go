// Package logging builds the log of a process.
//
//	zerolog.Logger ─► Filter ─┬─► JSON, for programs
//	                          └─► console, for people
//
// The parts of a process log each failure, and need not know of each other. The Filter lowers the lines that report no
// change to level debug. The messages of the JSON log never change; the console has its own words for some of them.
package logging

import (
	"io"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/lib/wakeup"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// causeField has the postgres.OutageCause of a line's error.
const causeField = "postgres_connection"

// A writer sees only the text of an error. zerolog's hook for stack traces is the one place that sees the error itself
// and may add a field. It applies only to loggers that ask for stack traces, as those of New do.
func init() {
	zerolog.ErrorStackFieldName = causeField
	zerolog.ErrorStackMarshaler = func(err error) any {
		if cause := postgres.OutageCause(err); cause != "" {
			return cause
		}
		return nil
	}
}

// Options configure a log.
type Options struct {
	Out        io.Writer
	Level      zerolog.Level
	IsConsole  bool // Otherwise the format is JSON.
	IsTerminal bool // The console has colours, unless NO_COLOR is set.
}

// New returns a logger, and the filter through which it writes.
func New(o Options) (zerolog.Logger, *Filter) {
	var out io.Writer = terminal.JSONWriter{Out: o.Out}
	if o.IsConsole {
		out = newConsole(out, o.IsTerminal)
	}
	f := &Filter{
		out: out, showsDebug: o.Level <= zerolog.DebugLevel, reported: make(map[string]string), suspect: wakeup.NewSignal(),
	}
	return zerolog.New(f).Level(o.Level).With().Timestamp().Stack().Logger(), f
}
