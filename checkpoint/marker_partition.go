package checkpoint

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
)

// By its id alone, a row is looked up in every partition. So an event of the stream is first looked up by the values
// of its partition key. That fails for a parked event, which has lost them, and for a row that has moved.

// markInPartition is markAll for rows with known partition keys. Each comparison has ANY; see postgres.ByIndex.
const markInPartition = `WITH marked AS (UPDATE {table} o SET {set mark} FROM unnest(%s) AS u (%s)
	WHERE %s AND coalesce({not marked}, false) AND NOT {other than its event} AND ` + postgres.AllowSorts + `
	RETURNING u.id, {marked} AS so)
	SELECT id FROM marked WHERE so`

// isAmongKeys lets the planner leave out the other partitions; planning for a thousand takes 90 ms. It does that only
// for values that it knows, so the array has the key's own type, and the statement is not prepared. IS NULL keeps the
// array out of the index lookup, which would otherwise try each of its values for each row.
const isAmongKeys = `(%[1]s = ANY (@%[2]s::%[3]s[]) OR %[1]s IS NULL)`

func (t *markedTable) readKeyTypes(ctx context.Context, tx pgx.Tx, table catalog.Table) error {
	t.keyTypes = nil
	if table.Kind != "p" {
		return nil
	}
	isIndexed, err := catalog.FindsRow(ctx, tx, table, t.table.Columns.ID)
	if err != nil || !isIndexed {
		return err
	}
	t.keyTypes = make(map[string]string)
	for name, column := range table.Columns {
		t.keyTypes[name] = column.Unlimited
	}
	return nil
}

// markByPartition marks the rows that it finds by their partition keys, and returns the other ids. args has the stamps.
// The table must be prepared.
func (t *markedTable) markByPartition(
	ctx context.Context, tx pgx.Tx, ids []string, args pgx.NamedArgs,
) (rest []string, err error) {
	if t.keyTypes == nil {
		return ids, nil
	}
	left := make(map[string]bool, len(ids))
	for _, id := range ids {
		left[id] = true
	}
	columns, values := t.partitionKeys(left)
	if len(columns) == 0 {
		return ids, nil
	}
	args = maps.Clone(args)
	var arrays, names, conditions []string
	for i, column := range columns {
		name := fmt.Sprint("key", i)
		if i == 0 {
			name = "id"
		}
		args[name] = values[i]
		arrays, names = append(arrays, "@"+name+"::text[]"), append(names, name)
		key, kind := "o."+pgx.Identifier{column}.Sanitize(), t.keyTypes[column]
		conditions = append(conditions, fmt.Sprintf("%s = ANY (ARRAY[u.%s::%s])", key, name, kind))
		args["typed_"+name] = values[i] // The id can be a partition key too.
		conditions = append(conditions, fmt.Sprintf(isAmongKeys, key, "typed_"+name, kind))
	}
	marked, err := t.ids(ctx, tx, fmt.Sprintf(markInPartition,
		strings.Join(arrays, ", "), strings.Join(names, ", "), strings.Join(conditions, " AND ")),
		pgx.QueryExecModeExec, args)
	for _, id := range marked {
		delete(left, id)
	}
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !left[id] }), err
}

// partitionKeys returns the id column and the key's columns, and the values of each for some events. It leaves out an
// event whose key has other columns than the first one's, which a migration can cause.
func (t *markedTable) partitionKeys(ids map[string]bool) (columns []string, values [][]string) {
	isUnknown := func(v outbox.KeyValue) bool { return t.keyTypes[v.Column] == "" }
	var first []outbox.KeyValue
	for _, e := range t.events {
		key := e.Written.Partition
		if len(key) == 0 || !ids[e.ID] || slices.ContainsFunc(key, isUnknown) {
			continue
		}
		if first == nil {
			first, columns, values = key, []string{t.table.Columns.ID}, make([][]string, 1+len(key))
			for _, v := range key {
				columns = append(columns, v.Column)
			}
		}
		if slices.EqualFunc(key, first, func(a, b outbox.KeyValue) bool { return a.Column == b.Column }) {
			values[0] = append(values[0], e.ID)
			for i, v := range key {
				values[1+i] = append(values[1+i], v.Value)
			}
		}
	}
	return columns, values
}
