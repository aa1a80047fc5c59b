package outbox

import "slices"

// Columns names the columns of an outbox table, exactly as in the catalog. An empty name means that the table has no
// such column. ID and Payload are required.
type Columns struct {
	ID             string
	AggregateType  string
	AggregateID    string
	EventType      string
	Payload        string
	Headers        string
	Tenant         string
	DeliverAt      string
	PayloadVersion string
	CreatedAt      string
	ProcessedAt    string // a time or boolean, set when every matching destination has the row's event

	// ProcessedValue is the value of ProcessedAt in a processed row. "" stands for a time, or for true.
	ProcessedValue string
}

// OfEvent returns the columns that events are made of.
func (c Columns) OfEvent() []string {
	all := []string{
		c.ID, c.AggregateType, c.AggregateID, c.EventType, c.Payload, c.Headers, c.Tenant, c.DeliverAt, c.PayloadVersion,
	}
	return slices.DeleteFunc(all, func(column string) bool { return column == "" })
}

// ZeroMarkBefore is the day before which a mark is doubtful. ORMs write 0001-01-01, 1970-01-01 or -infinity for a time
// that isn't set, so a row with such a "zero mark" has probably never been sent. The date allows for any time zone.
const ZeroMarkBefore = "1971-01-01"
