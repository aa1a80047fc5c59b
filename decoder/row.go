package decoder

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// value is one column of a row, in Postgres' text form. Its text shares the memory of the message.
type value struct {
	text []byte
	kind byte // kindText, kindNull, kindUnchanged or kindBinary
}

// The kinds of column value in TupleData.
const (
	kindNull      = 'n'
	kindUnchanged = 'u' // An UPDATE left a TOASTed value unchanged. Current servers never send it in an Insert.
	kindText      = 't'
	kindBinary    = 'b'
)

// readTuple fills d.tuple with the values of a row. More values than the relation has columns are an error.
func (d *Decoder) readTuple(r *reader, columns int) error {
	count := int(r.uint16("number of columns"))
	if count > columns {
		return fmt.Errorf("the row has %d columns, but its relation has %d", count, columns)
	}
	d.tuple = d.tuple[:0]
	for i := range count {
		v := value{kind: r.uint8("column kind")}
		switch v.kind {
		case kindNull, kindUnchanged:
		case kindText, kindBinary:
			v.text = r.take(int(int32(r.uint32("column length"))), "column value")
		default:
			if r.err == nil {
				return fmt.Errorf("column %d has unknown kind %q", i, v.kind)
			}
		}
		d.tuple = append(d.tuple, v)
	}
	return r.err
}

// event returns the event of the row in d.tuple.
func (d *Decoder) event(r *relation) *outbox.Event {
	e := &outbox.Event{
		AggregateType: d.unpadded(r, atAggregateType),
		EventType:     d.unpadded(r, atEventType),
		Tenant:        d.unpadded(r, atTenant),
		Outbox:        r.outbox.Outbox,
	}
	if r.at[atTenant] < 0 {
		e.Tenant = r.outbox.Tenant
	}
	if v := d.value(r.at[atAggregateID]); v.kind == kindText {
		e.AggregateID, e.HasAggregate = string(v.text), true
	}
	if v := d.value(r.at[atHeaders]); v.kind == kindText {
		e.Headers = bytes.Clone(v.text)
	}
	e.Headers = outbox.WithVersion(e.Headers, d.text(r.at[atPayloadVersion]))
	if v := d.value(r.at[atID]); v.kind == kindText && len(v.text) > 0 {
		e.ID = string(v.text)
	} else {
		e.Defect = "column " + r.outbox.Columns.ID + " is " + describe(v)
	}
	e.Written.Stamp = d.stamp(r.stamp)
	if r.outbox.Many != nil {
		e.Written.Table, e.Written.MayHaveOldSchema = r.id, d.sources.KeepsOldSchemas && r.outbox.HasManySchemas
	}
	for _, i := range r.keys {
		if v := d.value(i); v.kind == kindText {
			e.Written.Partition = append(e.Written.Partition, outbox.KeyValue{Column: r.columns[i].name, Value: string(v.text)})
		}
	}
	if r.defect != "" {
		// Without a payload, no retry can send the incomplete event. recover reads the repaired row.
		e.Kind, e.Defect, e.Unroutable = outbox.Text, r.defect, r.lacksRouting()
		return e
	}
	d.payload(e, r)
	e.Undated = d.undated(r)
	if v := d.value(r.at[atDeliverAt]); v.kind != kindNull {
		if err := d.delay(e, string(v.text), d.rounding(r.columns[r.at[atDeliverAt]])); err != nil {
			e.Defect = "column " + r.outbox.Columns.DeliverAt + " " + err.Error()
		}
	}
	return e
}

// isProcessed reports whether the row in d.tuple was inserted as processed: with the configured value, a time,
// or a boolean that is true.
func (d *Decoder) isProcessed(r *relation) bool {
	v := d.value(r.at[atProcessedAt])
	if value := r.outbox.Columns.ProcessedValue; value != "" {
		return v.kind == kindText && string(bytes.TrimRight(v.text, " ")) == value // char(n) is padded
	}
	return v.kind == kindText && string(v.text) != "f"
}

// hasZeroMark reports whether the row in d.tuple has a time from before outbox.ZeroMarkBefore as its mark. The session
// has the ISO date style, in which only a year from 10000 on has more than four digits.
func (d *Decoder) hasZeroMark(r *relation) bool {
	mark := d.text(r.at[atProcessedAt])
	if r.outbox.Columns.ProcessedValue != "" {
		return false
	}
	isDate := len(mark) >= len(outbox.ZeroMarkBefore) && mark[4] == '-'
	return mark == "-infinity" || isDate && (mark < outbox.ZeroMarkBefore || strings.HasSuffix(mark, " BC"))
}

// zeroMarked returns the row in d.tuple as an event that is only reported.
func (d *Decoder) zeroMarked(r *relation) *outbox.Event {
	e := d.event(r)
	e.Superseded, e.HasZeroMark, e.Payload, e.Headers, e.Undated = true, true, nil, nil, nil
	return e
}

// change decodes the row in d.tuple as a destination change.
func (d *Decoder) change(r *relation) (Message, error) {
	id, err := strconv.ParseInt(d.text(r.at[atID]), 10, 64)
	if err != nil {
		return nil, fmt.Errorf("read the id of a destination change: %w", err)
	}
	c := outbox.DestinationChange{ID: id, Name: d.text(r.at[atName])}
	if v := d.value(r.at[atDefinition]); v.kind == kindText {
		c.Definition = bytes.Clone(v.text)
	}
	return Changed{c}, nil
}

func (d *Decoder) payload(e *outbox.Event, r *relation) {
	oid := r.columns[r.at[atPayload]].oid
	switch oid {
	case oidJSON, oidJSONB:
		e.Kind = outbox.JSON
	case oidBytea:
		e.Kind = outbox.Binary
	default:
		e.Kind = outbox.Text
	}
	v := d.value(r.at[atPayload])
	switch {
	case v.kind != kindText:
		e.Defect = "column " + r.outbox.Columns.Payload + " is " + describe(v)
	case oid == oidBytea:
		payload, err := decodeBytea(v.text)
		if err != nil {
			payload = bytes.Clone(v.text)
			e.Defect = "column " + r.outbox.Columns.Payload + ": " + err.Error()
		}
		e.Payload = payload
	default:
		e.Payload = append(make([]byte, 0, len(v.text)), v.text...)
	}
}

// value returns the value of a column, NULL for the index -1 and for columns that the row lacks.
func (d *Decoder) value(i int) value {
	if i < 0 || i >= len(d.tuple) {
		return value{kind: kindNull}
	}
	return d.tuple[i]
}

func (d *Decoder) text(i int) string { return string(d.value(i).text) }

// unpadded returns the text without the spaces that fill up a char(n) column. Postgres ignores them, and a cast to text
// removes them.
func (d *Decoder) unpadded(r *relation, place int) string {
	i := r.at[place]
	text := d.text(i)
	if i >= 0 && r.columns[i].oid == oidBPChar {
		return strings.TrimRight(text, " ")
	}
	return text
}

func describe(v value) string {
	switch v.kind {
	case kindNull:
		return "NULL"
	case kindUnchanged:
		return "not in the row (unchanged TOAST)"
	case kindBinary:
		return "in binary form"
	default:
		return "empty"
	}
}

// decodeBytea decodes the hex form of bytea, which bytea_output of the connection selects.
// https://www.postgresql.org/docs/current/datatype-binary.html
func decodeBytea(text []byte) ([]byte, error) {
	digits, isHex := bytes.CutPrefix(text, []byte(`\x`))
	if !isHex {
		return nil, errors.New("bytea is not in hex form")
	}
	decoded := make([]byte, hex.DecodedLen(len(digits)))
	if _, err := hex.Decode(decoded, digits); err != nil {
		return nil, fmt.Errorf("decode bytea: %w", err)
	}
	return decoded, nil
}
