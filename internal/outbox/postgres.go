package outbox

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// PostgresEpoch is the zero of Postgres' binary timestamps, 2000-01-01 00:00 UTC, in microseconds of Unix time.
const PostgresEpoch = 946_684_800_000_000

// Snapshot says which transactions had ended when it was taken. Its zero value sees none.
// https://www.postgresql.org/docs/current/functions-info.html#FUNCTIONS-PG-SNAPSHOT-PARTS
type Snapshot struct {
	xmax    int64   // No transaction with this or a higher id had ended.
	running []int64 // transactions before xmax that had not ended
}

// ParseSnapshot reads the text of a pg_snapshot, which has the form xmin:xmax:xid,xid.
func ParseSnapshot(text string) (Snapshot, error) {
	var ids []int64
	for field := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ':' || r == ',' }) {
		id, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			return Snapshot{}, fmt.Errorf("read snapshot %q: %w", text, err)
		}
		ids = append(ids, id)
	}
	if len(ids) < 2 {
		return Snapshot{}, fmt.Errorf("read snapshot %q: it has no xmax", text)
	}
	return Snapshot{xmax: ids[1], running: ids[2:]}, nil
}

// Sees reports whether a committed transaction is visible, by the rule of pg_visible_in_snapshot.
func (s Snapshot) Sees(xid int64) bool { return xid < s.xmax && !slices.Contains(s.running, xid) }

// Sees32 is Sees for the lower 32 bits of an id, as the stream has them; see Widen.
func (s Snapshot) Sees32(xid uint32) bool { return s.Sees(s.Widen(xid)) }

// Widen returns the id that has the given lower 32 bits. These bits wrap around, so the id must be less than 2^31
// transactions away from the snapshot.
func (s Snapshot) Widen(xid uint32) int64 { return s.xmax + int64(int32(xid-uint32(s.xmax))) }
