package postgres

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/jackc/pgerrcode"
)

// IsOutsideEncoding reports whether the server has refused a character that the database's encoding lacks.
func IsOutsideEncoding(err error) bool { return Code(err) == pgerrcode.UntranslatableCharacter }

// InAnyEncoding returns a text that each database can store. A character outside ASCII becomes a code, like <U+2717>.
func InAnyEncoding(text string) string {
	var b strings.Builder
	for _, r := range text {
		if r < utf8.RuneSelf {
			b.WriteRune(r)
		} else {
			fmt.Fprintf(&b, "<%U>", r)
		}
	}
	return b.String()
}
