// Package hint adds the fix to errors that a user can fix. The command line prints both and exits with code 2.
package hint

import (
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// Error is an error with a fix, such as a setting, a grant or a statement.
type Error struct {
	Err  error
	Hint string
}

// Wrap adds a fix to an error.
func Wrap(err error, fix string) error { return &Error{Err: err, Hint: fix} }

func (e *Error) Error() string { return e.Err.Error() }

// Unwrap returns the error without the fix.
func (e *Error) Unwrap() error { return e.Err }

// Of returns the fix of an error; "" if it has none.
func Of(err error) string {
	if e, is := errors.AsType[*Error](err); is {
		return e.Hint
	}
	return ""
}

// Text returns the text of an error. For a Postgres error it adds the detail, hint and object names. It omits details
// that can quote rows, because they could contain a payload.
func Text(err error) string {
	var pg *pgconn.PgError
	if !errors.As(err, &pg) {
		return oneLine(err)
	}
	detail := pg.Detail
	switch pg.Code[:min(2, len(pg.Code))] {
	case "22", "23": // These classes are data exceptions and integrity constraint violations.
		detail = ""
	}
	text, table := oneLine(err), pg.TableName
	if table != "" && pg.SchemaName != "" {
		table = pg.SchemaName + "." + table
	}
	for _, part := range []struct{ label, text string }{
		{"DETAIL", detail},
		{"HINT", pg.Hint},
		{"WHERE", function(pg.Where)},
		{"TABLE", table},
		{"COLUMN", pg.ColumnName},
		{"CONSTRAINT", pg.ConstraintName},
	} {
		if part.text != "" {
			text += "; " + part.label + ": " + strings.ReplaceAll(part.text, "\n", " ")
		}
	}
	return text
}

// oneLine returns the text of an error, with one cause for each address that couldn't be connected to. With
// sslmode=prefer, pgx tries an address with TLS and then without, and reports both attempts.
func oneLine(err error) string {
	failed, is := errors.AsType[*pgconn.ConnectError](err)
	if !is {
		return err.Error()
	}
	lines := slices.Compact(strings.Split(failed.Error(), "\n\t"))
	var causes []string
	for i := 1; i < len(lines); i++ {
		address, hasNoTLS := strings.CutSuffix(lines[i], " tls error: server refused TLS connection")
		if !hasNoTLS || i+1 == len(lines) || !strings.HasPrefix(lines[i+1], address) {
			causes = append(causes, lines[i])
		}
	}
	return strings.Replace(err.Error(), failed.Error(), strings.TrimSpace(lines[0]+" "+strings.Join(causes, "; ")), 1)
}

// function returns the line of a context that names the failed function, for example that of a trigger. Other lines can
// quote data.
func function(context string) string {
	for line := range strings.Lines(context) {
		if strings.HasPrefix(line, "PL/") || strings.HasPrefix(line, "SQL function") {
			return strings.TrimSpace(line)
		}
	}
	return ""
}
