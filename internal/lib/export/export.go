// Package export streams rows as CSV or JSON Lines. It starts no goroutine.
//
// An export that breaks off must never be taken for complete, even if its writer was killed. So only the last row has a
// value in the column end_of_export: the number of rows. After an error, the last line is no row at all.
package export

import (
	"bufio"
	"encoding/csv"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"io"
	"iter"
	"strconv"
	"strings"
	"time"
)

// Format is the format of an export. It is a flag's value too.
type Format string

// The formats, named by the extensions of their files.
const (
	CSV       Format = "csv"
	JSONLines Format = "jsonl"
)

// Set parses a format.
func (f *Format) Set(text string) error {
	parsed := Format(strings.ToLower(text))
	if parsed != CSV && parsed != JSONLines {
		return fmt.Errorf("%q is not a format; must be csv or jsonl", text)
	}
	*f = parsed
	return nil
}

// Column is a column of CSV, and a member of each object in JSON Lines.
type Column[T any] struct {
	Name string
	// Value returns nil for no value, a string, a time.Time, or another value that encodes as JSON.
	Value func(T) any
}

// OrNil returns nil for a zero value.
func OrNil[V comparable](v V) any {
	var zero V
	if v == zero {
		return nil
	}
	return v
}

const (
	endColumn = "end_of_export"
	brokeOff  = "ERROR: the export broke off here and is incomplete\n"
)

// Write writes all rows, and returns their number. It writes nothing if rows begins with an error.
func Write[T any](w io.Writer, f Format, columns []Column[T], rows iter.Seq2[T, error]) (n int, _ error) {
	names := make([]string, len(columns), len(columns)+1)
	for i, c := range columns {
		names[i] = c.Name
	}
	out := bufio.NewWriterSize(w, 64<<10)
	encoder := newEncoder(out, f, append(names, endColumn))
	// values has the previous row, which is written only when it is known whether it is the last.
	values := make([]any, len(columns)+1)
	for row, err := range rows {
		switch {
		case err != nil && n == 0:
			return 0, err
		case err != nil:
			_, _ = out.WriteString(brokeOff) // The caller reports the first error.
			_ = out.Flush()
			return n, err
		case n > 0:
			if err := encoder.row(values); err != nil {
				return n, err
			}
		}
		for i, c := range columns {
			values[i] = c.Value(row)
		}
		n++
	}
	if n > 0 {
		values[len(columns)] = n
		if err := encoder.row(values); err != nil {
			return n, err
		}
	}
	return n, out.Flush()
}

type encoder interface {
	row(values []any) error
}

// newEncoder writes the head of a file to the buffer.
func newEncoder(out *bufio.Writer, f Format, names []string) encoder {
	if f == JSONLines {
		return &jsonLines{out: out, names: names}
	}
	_, _ = out.WriteString("\uFEFF") // Without it, Excel doesn't read UTF-8. The buffer keeps an error for later calls.
	table := &csvTable{out: csv.NewWriter(out)}
	_ = table.out.Write(names)
	return table
}

// appendTime has the precision of Postgres.
func appendTime(to []byte, t time.Time) []byte {
	return t.UTC().AppendFormat(to, "2006-01-02T15:04:05.000000Z")
}

// appendJSON has cases for the most frequent types, because reflection would take most of an export's time.
func appendJSON(to []byte, value any) ([]byte, error) {
	switch v := value.(type) {
	case string:
		return jsontext.AppendQuote(to, strings.ToValidUTF8(v, "\uFFFD"))
	case time.Time:
		return append(appendTime(append(to, '"'), v), '"'), nil
	case int:
		return strconv.AppendInt(to, int64(v), 10), nil
	}
	text, err := json.Marshal(value)
	return append(to, text...), err
}

type jsonLines struct {
	out   *bufio.Writer
	names []string
	line  []byte
}

func (j *jsonLines) row(values []any) (err error) {
	j.line = append(j.line[:0], '{')
	for i, value := range values {
		if value == nil {
			continue
		}
		if len(j.line) > 1 {
			j.line = append(j.line, ',')
		}
		j.line = append(append(append(j.line, '"'), j.names[i]...), '"', ':')
		j.line, err = appendJSON(j.line, value)
		if err != nil {
			return fmt.Errorf("encode %s: %w", j.names[i], err)
		}
	}
	j.line = append(j.line, '}', '\n')
	_, err = j.out.Write(j.line)
	return err
}

// csvTable writes to the caller's buffer, since csv.NewWriter takes a bufio.Writer as it is.
type csvTable struct {
	out   *csv.Writer
	cells []string
}

func (c *csvTable) row(values []any) error {
	c.cells = c.cells[:0]
	for _, value := range values {
		var cell string
		switch v := value.(type) {
		case nil:
		case string:
			cell = asText(v)
		case time.Time:
			cell = string(appendTime(nil, v))
		default:
			text, err := appendJSON(nil, v)
			if err != nil {
				return err
			}
			cell = string(text)
		}
		c.cells = append(c.cells, cell)
	}
	return c.out.Write(c.cells)
}

// maxExactDigits is the precision of a spreadsheet's numbers.
const maxExactDigits = 15

// asText puts an apostrophe before a text that a spreadsheet would run as a formula, or change as a number: 007, or an
// id of 18 digits. A text that begins with an apostrophe gets one too, so a program can always remove the first.
//
// https://owasp.org/www-community/attacks/CSV_Injection
func asText(text string) string {
	text = strings.ToValidUTF8(text, "\uFFFD")
	if text == "" {
		return ""
	}
	isFormula := strings.IndexAny(strings.TrimLeft(text, " "), "=+-@\t\r\n＝＋－＠") == 0
	isNumber := strings.Trim(text, "0123456789") == ""
	losesDigits := isNumber && (len(text) > maxExactDigits || len(text) > 1 && text[0] == '0')
	if isFormula || losesDigits || text[0] == '\'' {
		return "'" + text
	}
	return text
}

// Rows returns the rows of some parts, one at a time.
func Rows[T any](parts iter.Seq2[[]T, error]) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for part, err := range parts {
			if err != nil {
				yield(*new(T), err)
				return
			}
			for _, row := range part {
				if !yield(row, nil) {
					return
				}
			}
		}
	}
}
