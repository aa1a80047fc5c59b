package paging

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/gobwas/glob"
	"github.com/gobwas/glob/syntax"
)

// Matches adds a condition for a column that matches a pattern: a literal text, a glob as in the match of a
// destination, or several of these separated by commas. "" adds nothing.
func (c *Condition) Matches(column, pattern string) {
	if !strings.ContainsAny(pattern, `*?[{\,`) {
		c.Equal(column, pattern)
		return
	}
	alternatives := []string{regexp.QuoteMeta(pattern)} // the value itself may have such characters
	for _, part := range split(pattern) {
		if CheckPattern(part) == nil {
			alternatives = append(alternatives, expression(part))
		}
	}
	c.Add(column+" ~ ?", "^("+strings.Join(alternatives, "|")+")$")
}

// CheckPattern returns an error if a pattern is not valid.
func CheckPattern(pattern string) error {
	for _, part := range split(pattern) {
		if _, err := glob.Compile(part); err != nil {
			return fmt.Errorf("pattern %q: %w", part, err)
		}
	}
	return nil
}

// split splits a pattern at commas outside of braces and brackets.
func split(pattern string) []string {
	depth := 0
	parts := strings.FieldsFunc(pattern, func(r rune) bool {
		switch r {
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		}
		return r == ',' && depth <= 0
	})
	for i := range parts {
		parts[i] = strings.TrimSpace(parts[i])
	}
	return slices.DeleteFunc(parts, func(part string) bool { return part == "" })
}

// expression returns the regular expression of Postgres for a valid glob.
func expression(pattern string) string {
	var b strings.Builder
	lexer := syntax.NewLexer(pattern)
	escape := regexp.QuoteMeta
	for {
		token := lexer.Next()
		switch token.Type {
		case syntax.EOF, syntax.Error:
			return b.String()
		case syntax.RangeOpen:
			escape = inBrackets.Replace
		case syntax.RangeClose:
			escape = regexp.QuoteMeta
		}
		b.WriteString(cmp.Or(operators[token.Type], escape(token.Data)))
	}
}

// operators translates the tokens of a glob, except for text and the ends of a range.
var operators = map[syntax.TokenType]string{
	syntax.Any: ".*", syntax.Super: ".*", syntax.Single: ".",
	syntax.TermsOpen: "(", syntax.TermSeparator: "|", syntax.TermsClose: ")",
	syntax.RangeOpen: "[", syntax.Not: "^", syntax.RangeBetween: "-", syntax.RangeClose: "]",
}

// inBrackets escapes characters with a meaning between the brackets of a regular expression.
var inBrackets = strings.NewReplacer(`\`, `\\`, `]`, `\]`, `[`, `\[`, `^`, `\^`, `-`, `\-`)
