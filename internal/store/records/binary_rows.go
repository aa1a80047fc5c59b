package records

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// binaryRows are rows in the format of COPY … (FORMAT binary): each value follows its length.
//
// https://www.postgresql.org/docs/current/sql-copy.html#SQL-COPY-BINARY-FORMAT
type binaryRows []byte

// begin removes all rows and writes the header: the signature, no flags and no extension.
func (b *binaryRows) begin() {
	*b = append((*b)[:0], "PGCOPY\n\xff\r\n\x00"+"\x00\x00\x00\x00"+"\x00\x00\x00\x00"...)
}

func (b *binaryRows) end() { *b = append(*b, 0xff, 0xff) }

func (b *binaryRows) row(columns int16) { *b = binary.BigEndian.AppendUint16(*b, uint16(columns)) }

func (b *binaryRows) text(s string) {
	*b = append(binary.BigEndian.AppendUint32(*b, uint32(len(s))), s...)
}

func (b *binaryRows) null() { *b = append(*b, 0xff, 0xff, 0xff, 0xff) }

// textOrNull writes null for an empty text.
func (b *binaryRows) textOrNull(s string) {
	if s == "" {
		b.null()
	} else {
		b.text(s)
	}
}

func (b *binaryRows) int4(n int32) {
	*b = binary.BigEndian.AppendUint32(append(*b, 0, 0, 0, 4), uint32(n))
}

func (b *binaryRows) int8(n int64) {
	*b = binary.BigEndian.AppendUint64(append(*b, 0, 0, 0, 8), uint64(n))
}

func (b *binaryRows) float8(f float64) { b.int8(int64(math.Float64bits(f))) }

func (b *binaryRows) timestamptz(t time.Time) { b.int8(t.UnixMicro() - outbox.PostgresEpoch) }

func (b *binaryRows) float4(f float32) { b.int4(int32(math.Float32bits(f))) }

func (b *binaryRows) bytea(value []byte) {
	*b = append(binary.BigEndian.AppendUint32(*b, uint32(len(value))), value...)
}

// int2sOrNull writes null for an empty list. An array begins with its number of dimensions, a flag for nulls, the type
// of its elements, and the length and first index of each dimension.
func (b *binaryRows) int2sOrNull(all []int16) {
	if len(all) == 0 {
		b.null()
		return
	}
	for _, n := range [...]int{20 + 6*len(all), 1, 0, pgtype.Int2OID, len(all), 1} {
		*b = binary.BigEndian.AppendUint32(*b, uint32(n))
	}
	for _, n := range all {
		*b = binary.BigEndian.AppendUint16(append(*b, 0, 0, 0, 2), uint16(n))
	}
}
