package decoder

import (
	"slices"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// stampColumn is the column that the stamps of a relation's rows are made of; see outbox.StampSource.
type stampColumn struct {
	index int // -1 if rows have no stamps
	tag   string
}

// findStamp chooses the same column as outboxtable.Table.Stamps. The other columns must be located.
func (r *relation) findStamp() stampColumn {
	source := outbox.StampOfCreatedAt
	index := slices.IndexFunc(r.columns, func(c column) bool { return c.name == r.outbox.Columns.CreatedAt })
	if index < 0 {
		source, index = outbox.StampOfAggregate, r.at[atAggregateID]
	}
	if index < 0 || r.at[atID] < 0 || r.columns[r.at[atID]].oid == oidUUID {
		return stampColumn{index: -1}
	}
	return stampColumn{index, source.Tag(r.columns[index].oid, r.columns[index].typmod)}
}

// stamp returns the stamp of the row in d.tuple; "" if it has none.
func (d *Decoder) stamp(c stampColumn) string {
	v := d.value(c.index)
	if v.kind != kindText || len(v.text) == 0 || len(v.text) > outbox.MaxStampedBytes {
		return ""
	}
	return c.tag + string(v.text)
}
