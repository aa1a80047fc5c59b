package outbox

// Item is one element of the sequence that the stream passes to the dispatcher. Exactly one field is set. Events and
// updates share a channel, because an event goes to the destinations that existed at its commit.
type Item struct {
	Event  *Event
	Update *DestinationUpdate
}

// DestinationUpdate has changes of dynamic destinations.
type DestinationUpdate struct {
	// Base means that Changes has the last change of every existing destination, and of some removed ones.
	Base    bool
	Changes []DestinationChange
	// History is set with Base. After a gap, the base has changes that are later than unsent events. History lists
	// them, for the events that were committed before HistoryUntil.
	History      []DestinationChange
	HistoryUntil LSN
}

// DestinationChange is a change of a dynamic destination.
type DestinationChange struct {
	ID         int64 // Ids rise in the order of the changes.
	Name       string
	Definition []byte // the new row as a JSON object; nil if the destination was removed
	Past       bool   // A later change has replaced this one.

	// XID and Snapshot are set in a History. They identify the change's transaction, and the transactions that had
	// committed by then.
	XID      int64
	Snapshot string
}
