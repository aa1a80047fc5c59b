package textlist

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gobwas/glob"
)

// globCharacters are those that make a pattern more than a text.
const globCharacters = `*?[]{}\`

// IsGlob reports whether a pattern has characters with a meaning in globs.
func IsGlob(pattern string) bool { return strings.ContainsAny(pattern, globCharacters) }

// Matcher holds compiled patterns. It is safe for concurrent use.
type Matcher []pattern

type pattern struct {
	text string
	glob *glob.Pattern // nil for a text without globCharacters
}

// NewMatcher compiles patterns: * stands for any text, ? for one character, and there are [a-z] and {a,b}.
func NewMatcher(patterns []string) (Matcher, error) {
	m := make(Matcher, len(patterns))
	for i, text := range patterns {
		m[i].text = Normal(text)
		if !IsGlob(text) {
			continue
		}
		g, err := glob.Compile(m[i].text)
		if err != nil {
			return nil, fmt.Errorf("glob %q: %w", text, err)
		}
		m[i].glob = g
	}
	return m, nil
}

// Match reports whether a text matches one of the patterns, or there are none.
func (m Matcher) Match(text string) bool {
	if len(m) == 0 {
		return true
	}
	text = Normal(text)
	return slices.ContainsFunc(m, func(p pattern) bool {
		// A glob matches itself too: in App\Events\OrderPaid the backslashes belong to the type.
		return p.text == text || p.glob != nil && p.glob.Match(text)
	})
}

// Near reports whether a pattern matches a name if case and the kind of separator are ignored.
func Near(pattern, name string) bool {
	g, err := glob.Compile(fold(pattern))
	return err == nil && g.Match(fold(name))
}

func fold(text string) string {
	text = strings.ToLower(trim(text))
	return clean(strings.NewReplacer("_", ".", "-", ".", ":", ".", "/", ".", " ", ".").Replace(text))
}
