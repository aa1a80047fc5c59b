package outbox

import "strconv"

// A stamp distinguishes an event's row from later rows that reuse its id, as after TRUNCATE … RESTART IDENTITY. The
// stamp is the text of the row's created_at, behind a tag with the column's type: "c1114 2026-01-02 14:05:00.123".
// Stamps with different tags prove nothing, because a change of the type can change the values.
//
// In a table without created_at, the stamp has the aggregate id instead. Such a stamp can show that two rows differ,
// but not that they are the same or that one is later. A row whose id is a uuid has no stamp, because such ids are
// never reused.

// StampSource is the column that a stamp is made of.
type StampSource byte

// The sources of stamps, as tags spell them.
const (
	StampOfCreatedAt StampSource = 'c'
	StampOfAggregate StampSource = 'a'
)

// MaxStampedBytes bounds the value in a stamp. A row with a longer value has no stamp.
const MaxStampedBytes = 64

// Tag returns the beginning of the stamps of a column, from the object id and the modifier of its type.
func (s StampSource) Tag(typeOID uint32, modifier int32) string {
	tag := string(s) + strconv.FormatUint(uint64(typeOID), 10)
	if modifier >= 0 {
		tag += "/" + strconv.Itoa(int(modifier))
	}
	return tag + " "
}
