package receipt

import (
	"cmp"
	"fmt"
	"math"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// Position orders events by their commits, also across moves to another server. As the cursor of a list, the zero
// Position stands for the first page.
type Position struct {
	system int32
	commit outbox.LSN
	index  int64
}

var afterAll = Position{math.MaxInt32, math.MaxUint64, 0}

// positionFormat is also that of a delivery's id in the portal.
const positionFormat = "%d-%x-%d"

// String returns a text that Set reads; "" for the zero Position.
func (p Position) String() string {
	if p == (Position{}) {
		return ""
	}
	return fmt.Sprintf(positionFormat, p.system, uint64(p.commit), p.index)
}

// Set parses a Position.
func (p *Position) Set(text string) error {
	*p = Position{}
	_, _ = fmt.Sscanf(text, positionFormat, &p.system, (*uint64)(&p.commit), &p.index) // The comparison finds errors.
	if p.String() != text {
		return fmt.Errorf("%q is not a position; start at the first page", text)
	}
	return nil
}

func (p Position) compare(other Position) int {
	return cmp.Or(cmp.Compare(p.system, other.system), cmp.Compare(p.commit, other.commit),
		cmp.Compare(p.index, other.index))
}
