package terminal

import (
	"regexp"
	"strings"

	"github.com/rivo/uniseg"
)

// width returns the columns that a text takes. An ideograph takes two, and an accent none.
func width(text string) int { return uniseg.StringWidth(text) }

// units are the parts of a line between which it may break: a command up to the end of its clause, a time with its
// zone, or a word. Each has the spaces that precede it.
var units = regexp.MustCompile(`\s*(?:\S?cdc-relay(?: (?:'[^']*'|[^\s;,"\x60])+)+\S*|\(?\d\d:\d\d:\d\d \S+|\S+)`)

// wrap breaks a line into lines that fit. A command or a URL stays whole, because people copy it.
func wrap(line string, limit int) (lines []string) {
	if width(line) <= limit {
		return []string{line}
	}
	current := ""
	for _, unit := range units.FindAllString(line, -1) {
		if current != "" && width(current+unit) > limit {
			lines, current, unit = append(lines, current), "", strings.TrimLeft(unit, " \t")
		}
		current += unit
		isCopied := strings.Contains(unit, "cdc-relay ") || strings.Contains(unit, "://")
		for !isCopied && width(prefixOf(current, limit+2)) > limit {
			head := prefixOf(current, limit)
			lines, current = append(lines, head), current[len(head):]
		}
	}
	return append(lines, current)
}

// prefixOf returns the whole characters of a text that fit into some columns, and at least one.
func prefixOf(text string, limit int) string {
	rest, used, state := text, 0, -1
	for rest != "" {
		_, after, columns, next := uniseg.FirstGraphemeClusterInString(rest, state)
		if used += columns; used > limit && rest != text {
			break
		}
		rest, state = after, next
	}
	return text[:len(text)-len(rest)]
}

// Shorten cuts a text to some columns, and marks the cut.
func Shorten(text string, limit int) string {
	if width(text) <= limit {
		return text
	}
	return prefixOf(text, limit-1) + "…"
}
