package provision

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
)

const defaultMark = "processed_at"

// ColumnKey is a key of outbox.columns.
type ColumnKey struct {
	Key      string
	Name     *string // the column that it names
	Optional bool    // the key is empty by default

	usual   string // other names for such a column, best first, in lower case and without separators
	accepts func(catalog.Column) bool
}

// ColumnKeys returns the keys of outbox.columns, which point into c.
func ColumnKeys(c *outbox.Columns) []ColumnKey {
	anyType := func(catalog.Column) bool { return true }
	isAge := func(c catalog.Column) bool {
		return isTime(c.Base) || slices.Contains([]string{"integer", "bigint", "numeric", "double precision"}, c.Base)
	}
	isMark := func(column catalog.Column) bool {
		return !column.Generated && (column.Base == "boolean" || isTime(column.Base) && !column.NotNull)
	}
	return []ColumnKey{
		{"id", &c.ID, false, "eventid messageid outboxid uuid guid", anyType},
		{
			"aggregate_type", &c.AggregateType, false,
			"aggregatename entitytype entityname resourcetype objecttype streamtype", anyType,
		},
		{
			"aggregate_id", &c.AggregateID, false,
			"aggregatekey entityid resourceid objectid streamid partitionkey orderingkey messagekey key", anyType,
		},
		{"event_type", &c.EventType, false, "eventname messagetype type kind event name topic routingkey subject", anyType},
		{"payload", &c.Payload, false, "eventpayload eventdata body data content message messagebody value args", anyType},
		{"headers", &c.Headers, true, "header metadata", holdsJSON},
		{"tenant", &c.Tenant, true, "tenantid", anyType},
		{"payload_version", &c.PayloadVersion, true, "", anyType},
		{"deliver_at", &c.DeliverAt, true, "availableat scheduledat sendat", func(c catalog.Column) bool {
			return isTime(c.Base) && c.Base != "date"
		}},
		{
			"created_at", &c.CreatedAt, false, "createdon createdonutc created createddate createdtime creationtime " +
				"insertedat occurredat occurredon occurredonutc enqueuedat timestamp ts", isAge,
		},
		{
			"processed_at", &c.ProcessedAt, false, "sentat publishedat deliveredat dispatchedat relayedat processedon " +
				"processedonutc processeddate senton publishedon processed sent published delivered dispatched " +
				"isprocessed issent ispublished done", isMark,
		},
	}
}

func normalName(name string) string {
	return strings.ToLower(strings.NewReplacer("_", "", "-", "", " ", "").Replace(name))
}

// matchColumns returns, by key, the column of a table that seems to be meant. It keeps the configured columns that
// exist, and uses no column twice.
func matchColumns(table catalog.Table, t outboxtable.Table) map[string]string {
	matched, free := make(map[string]string), maps.Clone(table.Columns)
	keys := ColumnKeys(&t.Columns)
	for _, k := range keys {
		column, exists := table.Columns[*k.Name]
		isStatus := k.Key == "processed_at" && (t.Columns.ProcessedValue != "" || !t.Marked)
		if exists && (k.accepts(column) || isStatus || k.Key == "created_at") {
			matched[k.Key] = *k.Name
			delete(free, *k.Name)
		}
	}
	for _, k := range keys {
		if matched[k.Key] == "" {
			matched[k.Key] = k.guess(free)
			delete(free, matched[k.Key])
		}
	}
	if only := payloadCandidates(free); matched["payload"] == "" && len(only) == 1 &&
		strings.HasPrefix(free[only[0]].Base, "json") {
		matched["payload"] = only[0]
	}
	return matched
}

// usualNames returns the free columns that have one of the key's usual names, the best first.
func (k ColumnKey) usualNames(free map[string]catalog.Column) (found []string) {
	for usual := range strings.FieldsSeq(k.usual) {
		found = append(found, columnsWhere(free, func(name string, c catalog.Column) bool {
			return k.accepts(c) && normalName(name) == usual
		})...)
	}
	return found
}

func columnsWhere(columns map[string]catalog.Column, holds func(string, catalog.Column) bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(columns)), func(name string) bool {
		return !holds(name, columns[name])
	})
}

// isDecisive reports whether a wrong column for the key loses events or sends wrong ones.
func (k ColumnKey) isDecisive() bool {
	return k.Key == "id" || k.Key == "payload" || k.Key == "processed_at"
}

// guess returns the column that a key means by its name, or "". A decisive key gets none if several names fit.
func (k ColumnKey) guess(free map[string]catalog.Column) string {
	names := columnsWhere(free, func(_ string, c catalog.Column) bool { return k.accepts(c) })
	for _, own := range []string{normalName(*k.Name), normalName(k.Key)} {
		if i := slices.IndexFunc(names, func(name string) bool { return normalName(name) == own }); i >= 0 {
			return names[i]
		}
	}
	switch usual := k.usualNames(free); {
	case len(usual) > 1 && k.isDecisive():
		return ""
	case len(usual) > 0:
		return usual[0]
	case *k.Name != "" && *k.Name != k.Key: // A default name is no typing error: created_at must not become updated_at.
		return parse.Nearest(*k.Name, names)
	}
	return ""
}

// unmatched returns the columns of a table that no key has.
func unmatched(table catalog.Table, matched map[string]string) map[string]catalog.Column {
	free := maps.Clone(table.Columns)
	for _, name := range matched {
		delete(free, name)
	}
	return free
}

// payloadCandidates returns the free columns that can hold a document.
func payloadCandidates(free map[string]catalog.Column) []string {
	return columnsWhere(free, func(name string, c catalog.Column) bool {
		return (holdsJSON(c) || c.Base == "bytea") && !isStatusName(name)
	})
}

// markCandidates returns the free columns that can say whether a row was sent: all but documents and UUIDs.
func markCandidates(free map[string]catalog.Column) []string {
	return columnsWhere(free, func(_ string, c catalog.Column) bool {
		return !c.Generated && !slices.Contains([]string{"json", "jsonb", "bytea", "uuid"}, c.Base)
	})
}

func isStatusName(name string) bool {
	return strings.HasSuffix(normalName(name), "status") || normalName(name) == "state"
}

// Fit is the configuration that fits an existing table.
type Fit struct {
	Table outboxtable.Table
	// Unused has, by key, the columns that an optional key could name. They would change what destinations receive.
	Unused map[string]string
	// Candidates has, by key, the columns among which the user has to choose. The key is empty in Table.
	Candidates map[string][]string
	Settings   OutboxSettings
	IDPrefix   *string // nil unless the config sets it
}

// FitOutbox proposes the configuration of an outbox from the names and types of its columns. If the table doesn't exist
// and exactly one other has "outbox" in its name, it proposes that one.
func FitOutbox(ctx context.Context, q catalog.Querier, o Options, t outboxtable.Table) (fit Fit, err error) {
	if o.isPlaceholder(t.Name) {
		return Fit{Table: t}, nil
	}
	table, err := catalog.Read(ctx, q, t.Name)
	if errors.Is(err, catalog.ErrNoTable) && len(o.OtherOutboxes) == 0 {
		if names, _ := catalog.Names(ctx, q, "look for an outbox", likelyOutboxes); len(names) == 1 {
			t.Name = slices.Collect(maps.Keys(names))[0]
			table, err = catalog.Read(ctx, q, t.Name)
		}
	}
	if err != nil {
		return fit, err
	}
	fit = Fit{
		Table: t, Settings: o.settingsOf(t), Unused: make(map[string]string), Candidates: make(map[string][]string),
	}
	if prefix, isSet := o.IDPrefixes.Configured[t.Outbox]; isSet {
		fit.IDPrefix = &prefix
	}
	matched := matchColumns(table, t)
	for _, k := range ColumnKeys(&fit.Table.Columns) {
		switch found := matched[k.Key]; {
		case k.Key == "processed_at" && !t.Marked && *k.Name == defaultMark: // It isn't read.
		case *k.Name != "":
			*k.Name = found
		case k.Optional && found != "":
			fit.Unused[k.Key] = found
		}
	}
	if fit.Table.Columns.ID == "" {
		if fit.Table.Columns.ID, err = postgres.Get[string](ctx, q, "look up the key", primaryKey, table.OID); err != nil {
			return fit, err
		}
	}
	matched["id"] = fit.Table.Columns.ID
	free := unmatched(table, matched)
	if fit.Table.Columns.Payload == "" {
		fit.Candidates["payload"] = payloadCandidates(free)
	}
	if t.Marked && fit.Table.Columns.ProcessedAt != t.Columns.ProcessedAt {
		err = fit.chooseMark(ctx, q, table, free, t.Columns.ProcessedAt)
	}
	return fit, err
}

const (
	// likelyOutboxes leaves out the schemas of installations, which have such names too.
	likelyOutboxes = `SELECT nspname::text, relname::text FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
		WHERE relkind IN ('r', 'p') AND NOT relispartition AND relpersistence = 'p' AND relname ILIKE '%outbox%'
		AND NOT EXISTS (SELECT FROM pg_class WHERE relnamespace = n.oid AND relname = 'slot_state') LIMIT 2`
	primaryKey = `SELECT coalesce((SELECT attname::text FROM pg_index JOIN pg_attribute ON attrelid = indrelid
		AND attnum = indkey[0] WHERE indrelid = $1 AND indisprimary AND indnkeyatts = 1), '')`
)

// chooseMark completes a fit whose mark is not the configured one. Without a time or a boolean, it looks for a status.
// It gives up the mark only if no free column can be one: without it, the rows that a poller has left are never sent.
func (f *Fit) chooseMark(
	ctx context.Context, q catalog.Querier, table catalog.Table, free map[string]catalog.Column, configured string,
) error {
	c := &f.Table.Columns
	c.ProcessedValue = ""
	if c.ProcessedAt == "" {
		var err error
		if c.ProcessedAt, c.ProcessedValue, err = f.findStatus(ctx, q, table, free, configured); err != nil {
			return err
		}
	}
	if candidates := markCandidates(free); c.ProcessedAt == "" && len(candidates) > 0 {
		f.Candidates["processed_at"] = candidates
		return nil
	}
	f.Table.Marked = c.ProcessedAt != ""
	if !isTime(table.Columns[c.ProcessedAt].Base) {
		f.Table.Retention = 0
	}
	return nil
}

var sentValues = []string{"sent", "processed", "published", "delivered", "dispatched", "done", "completed"}

// findStatus returns a status column with the value of a sent row, if exactly one such pair exists.
func (f *Fit) findStatus(
	ctx context.Context, q catalog.Querier, table catalog.Table, free map[string]catalog.Column, configured string,
) (column, value string, _ error) {
	found := make(map[[2]string]bool)
	for name := range free {
		if name != configured && !isStatusName(name) {
			continue
		}
		values, err := statusValues(ctx, q, table, f.Table.Name, name)
		if err != nil {
			return "", "", err
		}
		for _, v := range values {
			if slices.Contains(sentValues, strings.ToLower(v)) {
				column, value, found[[2]string{name, v}] = name, v, true
			}
		}
	}
	if len(found) != 1 {
		return "", "", nil
	}
	return column, value, nil
}

// declaredValues returns the labels of the enum of column $2 of table $1, and the texts in its check constraints.
const declaredValues = `SELECT enumlabel::text FROM pg_attribute JOIN pg_enum ON enumtypid = atttypid
		WHERE attrelid = $1 AND attname = $2
	UNION ALL SELECT (regexp_matches(pg_get_constraintdef(c.oid), '''([^'']*)''', 'g'))[1]
		FROM pg_attribute JOIN pg_constraint c ON conrelid = attrelid AND conkey = ARRAY[attnum]
		WHERE attrelid = $1 AND attname = $2`

// statusValues returns the values that a column declares and, if the role may read them, those of some rows.
func statusValues(
	ctx context.Context, q catalog.Querier, table catalog.Table, name catalog.Name, column string,
) ([]string, error) {
	operation := "read the values of column " + column
	declared, err := postgres.Select(ctx, q, operation, pgx.RowTo[string], declaredValues, table.OID, column)
	if err != nil {
		return nil, err
	}
	stored, err := postgres.Select(ctx, q, operation, pgx.RowTo[string], fmt.Sprintf(
		`SELECT DISTINCT v FROM (SELECT %s::text AS v FROM %s LIMIT 10000) s WHERE v IS NOT NULL`,
		quote(column), name.Sanitize()))
	if postgres.Code(err) == pgerrcode.InsufficientPrivilege {
		return declared, nil
	}
	return append(declared, stored...), err
}
