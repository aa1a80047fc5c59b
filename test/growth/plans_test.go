package growth

import (
	"encoding/csv"
	"io"
	"regexp"
	"strconv"
	"strings"
)

// cost is the work of all executions of a statement.
type cost struct {
	calls    float64
	rows     float64 // that scans have read, or joins have compared in vain
	buffers  float64
	returned float64 // rows
	planned  float64 // the nodes of the plans, also those that didn't run
	items    float64 // of the batches that it got as parameters

	plan     string // of the heaviest execution
	heaviest float64
}

// phaseEnd is the message with which the test divides the server's log.
const phaseEnd = "a phase ends"

// readCosts reads a server's CSV log up to the next phaseEnd, and returns the costs by statement.
func readCosts(log *csv.Reader) (map[string]*cost, error) {
	const messageColumn = 13
	costs := make(map[string]*cost)
	for {
		record, err := log.Read()
		if err != nil {
			return nil, err
		}
		message := record[messageColumn]
		if message == phaseEnd {
			return costs, nil
		}
		_, explained, found := strings.Cut(message, "Query Text: ")
		if !found {
			continue
		}
		planStart := strings.LastIndexByte(explained[:strings.Index(explained, "  (cost=")], '\n')
		statement := withoutValues(explained[:planStart])
		if costs[statement] == nil {
			costs[statement] = &cost{}
		}
		costs[statement].add(explained[planStart+1:])
	}
}

var literal = regexp.MustCompile(`'[^' ]*\d[^']*'|\b\d{3,}\b|thing_\d+`)

// withoutValues returns a statement in one line, without the times, positions, ids and names that differ between runs.
func withoutValues(statement string) string {
	statement, _, _ = strings.Cut(statement, "\nQuery Parameters: ")
	return literal.ReplaceAllString(strings.Join(strings.Fields(statement), " "), "?")
}

// add adds one execution. A node's buffers include those of its children. The top node lacks those of a CTE that writes
// and is never read, so the node with the most counts.
func (c *cost) add(plan string) {
	var rows, buffers, loops, items, ofBitmap float64
	for line := range strings.Lines(plan) {
		line = strings.TrimSpace(line)
		if strings.Contains(line, "  (cost=") {
			c.planned++
		}
		switch {
		case strings.HasPrefix(line, "Subplans Removed: "):
			c.planned += numberAfter(line, ": ")
		case strings.Contains(line, "(actual rows="):
			loops = numberAfter(line, " loops=")
			read := loops * numberAfter(line, "(actual rows=")
			switch {
			case strings.Contains(line, "Bitmap Heap Scan "):
				rows, ofBitmap = rows+read, read
			case strings.Contains(line, "Bitmap Index Scan "): // A row counts once, whichever plan has found it.
				rows, ofBitmap = rows+max(0, read-ofBitmap), max(0, ofBitmap-read)
			case strings.Contains(line, " Scan "):
				rows += read
			}
			if strings.Contains(line, "Function Scan ") {
				items = max(items, numberAfter(line, "(actual rows="))
			}
		case strings.HasPrefix(line, "Rows Removed by "):
			rows += loops * numberAfter(line, ": ")
		case strings.HasPrefix(line, "Buffers: "):
			shared, _, _ := strings.Cut(line, ",")
			buffers = max(buffers, numberAfter(shared, " hit=")+numberAfter(shared, " read="))
		}
	}
	c.calls++
	c.returned += numberAfter(plan, "(actual rows=")
	c.items += items
	c.rows += rows
	c.buffers += buffers
	if rows+buffers >= c.heaviest {
		c.plan, c.heaviest = plan, rows+buffers
	}
}

// numberAfter returns the number that follows a prefix in a line; 0 without the prefix.
func numberAfter(line, prefix string) float64 {
	_, rest, _ := strings.Cut(line, prefix)
	n, _ := strconv.ParseFloat(rest[:strings.IndexAny(rest+" ", " )")], 64)
	return n
}

// follower reads a file that is still being written.
type follower struct {
	run  *run
	file io.Reader
}

func (f follower) Read(p []byte) (n int, err error) {
	f.run.await("the server writes its log", func() bool {
		n, err = f.file.Read(p)
		return err != io.EOF
	})
	return n, err
}
