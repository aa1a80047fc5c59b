package postgres

import (
	"strings"

	"github.com/jackc/pgx/v5"
)

// Expand fills in the placeholders of a statement. Statements name the relay's own objects as in
//
//	SELECT count(*) FROM {schema}.deliveries d WHERE {share}
//
// {schema} becomes the quoted schema. pairs are further placeholders, each followed by its SQL, which may contain
// {schema} too. Values from users belong in parameters, not in pairs.
func Expand(schema, statement string, pairs ...string) string {
	if len(pairs) > 0 {
		statement = strings.NewReplacer(pairs...).Replace(statement)
	}
	return strings.ReplaceAll(statement, "{schema}", pgx.Identifier{schema}.Sanitize())
}

// Expander is Expand with a schema, and with the placeholders that the statements of one type share.
type Expander func(statement string, pairs ...string) string

// NewExpander returns the Expander of a schema. The pairs of a call may contain the shared placeholders.
func NewExpander(schema string, shared ...string) Expander {
	replacer := strings.NewReplacer(shared...)
	return func(statement string, pairs ...string) string {
		if len(pairs) > 0 {
			statement = strings.NewReplacer(pairs...).Replace(statement)
		}
		return Expand(schema, replacer.Replace(statement))
	}
}
