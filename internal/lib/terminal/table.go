package terminal

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
)

// Table is a list with a header.
type Table struct {
	Columns []Column
	// Format is the printf format of a line in a pipe, whose values are texts; "" aligns the columns by their content.
	Format string
	// Header gets the header of a pipe, if that is not the pipe itself: scripts read each line of some lists as a row.
	Header io.Writer

	rows [][]any
}

// Column is a column of a Table.
type Column struct {
	Name any
	Use  Use
}

// Use has the properties of a Column. The zero Use is a column that is always shown, and cut if the row is too wide.
type Use int

// The properties.
const (
	OnlyPipe     Use = 1 << iota
	OnlyTerminal     // Scripts read columns by position, so a new column needs this.
	OnlyVerbose      // on a terminal
	IfSet            // A terminal omits the column if all its cells are empty.
	Whole            // It is never cut, as for an id.
	Number           // It is whole, and aligned to the right.
	Below            // A terminal gives the cell a line of its own.
)

// Add adds a row, with a value for each column.
func (t *Table) Add(cells ...any) { t.rows = append(t.rows, cells) }

// Table prints a table; nothing if it has no rows.
func (s *Screen) Table(t *Table) {
	if len(t.rows) == 0 {
		return
	}
	var columns []column
	for i, c := range t.Columns {
		shown := column{Use: c.Use, texts: []string{s.Text(c.Name)}, tones: []Tone{Faint}}
		for _, row := range t.rows {
			shown.texts, shown.tones = append(shown.texts, Escape(s.Text(row[i]))), append(shown.tones, toneOf(row[i]))
		}
		if s.shows(shown) {
			columns = append(columns, shown)
		}
	}
	if s.IsTerminal() {
		s.fitted(columns)
	} else {
		s.piped(t, columns)
	}
}

// column has the name and the cells of a Column.
type column struct {
	Use
	texts []string
	tones []Tone
	width int
}

// has reports whether u has any of some properties.
func (u Use) has(some Use) bool { return u&some != 0 }

func (s *Screen) shows(c column) bool {
	if !s.IsTerminal() {
		return !c.has(OnlyTerminal)
	}
	isEmpty := !slices.ContainsFunc(c.texts[1:], func(text string) bool { return text != "" })
	return !c.has(OnlyPipe) && !(c.has(OnlyVerbose) && s.IsBrief()) && !(c.has(IfSet) && isEmpty)
}

func (s *Screen) piped(t *Table, columns []column) {
	out := tabwriter.NewWriter(s, 0, 0, 2, ' ', 0)
	defer out.Flush()
	format := cmp.Or(t.Format, strings.Repeat("%s\t", len(columns)-1)+"%s")
	for row := range len(t.rows) + 1 {
		var texts []any
		for _, c := range columns {
			texts = append(texts, c.texts[row])
		}
		if line := fmt.Sprintf(format, texts...); row > 0 {
			fmt.Fprintln(out, line)
		} else {
			fmt.Fprintln(cmp.Or[io.Writer](t.Header, out), strings.TrimSuffix(line, "\t"))
		}
	}
}

const (
	gap      = "  "
	minShown = 8 // columns of a cell that is cut
)

func (s *Screen) fitted(columns []column) {
	below := slices.DeleteFunc(slices.Clone(columns), func(c column) bool { return !c.has(Below) })
	columns = slices.DeleteFunc(columns, func(c column) bool { return c.has(Below) })
	s.setWidths(columns)
	for row := range columns[0].texts {
		var cells []string
		for _, c := range columns {
			text := Shorten(c.texts[row], c.width)
			padding := strings.Repeat(" ", c.width-width(text))
			if text = s.paint(c.tones[row], text); c.has(Number) {
				text, padding = padding+text, ""
			}
			cells = append(cells, text+padding)
		}
		s.raw(strings.TrimRight(strings.Join(cells, gap), " ") + "\n")
		for _, c := range below {
			text := c.texts[row]
			if s.IsBrief() {
				text = Shorten(text, s.Width-len(gap))
			}
			if row > 0 && text != "" {
				s.hang(gap, gap, c.tones[row], text)
			}
		}
	}
}

// setWidths narrows the widest columns until a row fits. With Verbose, nothing is cut.
func (s *Screen) setWidths(columns []column) {
	total := len(gap) * (len(columns) - 1)
	for i := range columns {
		for _, text := range columns[i].texts {
			columns[i].width = max(columns[i].width, width(text))
		}
		if s.IsBrief() && !columns[i].has(Whole|Number) {
			columns[i].width = min(columns[i].width, s.Width)
		}
		total += columns[i].width
	}
	for ; total > s.Width && s.IsBrief(); total-- {
		var widest *column
		for i, c := range columns {
			if !c.has(Whole|Number) && c.width > minShown && (widest == nil || c.width > widest.width) {
				widest = &columns[i]
			}
		}
		if widest == nil {
			return
		}
		widest.width--
	}
}
