package outbox

import "slices"

// Columns names the columns of an outbox table, exactly as in the catalog. An empty name means that the table has no
// such column. ID and Payload are required.
type Columns struct {
	ID            string
	AggregateType string
	AggregateID   string
	EventType     string
	Payload       string
	Headers       string
	Tenant        string
	DeliverAt     string
	CreatedAt     string
	ProcessedAt   string // a time or boolean, set when every matching destination has the row's event

	// ProcessedValue is the value of ProcessedAt in a processed row. "" stands for a time, or for true.
	ProcessedValue string
}

// OfEvent returns the columns that events are made of.
func (c Columns) OfEvent() []string {
	all := []string{c.ID, c.AggregateType, c.AggregateID, c.EventType, c.Payload, c.Headers, c.Tenant, c.DeliverAt}
	return slices.DeleteFunc(all, func(column string) bool { return column == "" })
}
