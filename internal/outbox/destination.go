package outbox

// Item is one element of the sequence that the stream passes to the dispatcher. Exactly one field is set. Events and
// updates share a channel, because an event goes to the destinations that existed at its commit.
type Item struct {
	Event  *Event
	Update *DestinationUpdate
}

// DestinationUpdate has changes of dynamic destinations.
type DestinationUpdate struct {
	// Base means that Changes has all existing destinations.
	Base    bool
	Changes []DestinationChange
	// History is set with Base. It has the changes that were made while events of the backlog were committed.
	History []DestinationChange
}

// DestinationChange is a change of a dynamic destination.
type DestinationChange struct {
	ID         int64 // Ids rise in the order of the changes.
	Name       string
	Definition []byte // the new row as a JSON object; nil if the destination was removed
	Past       bool   // A later change has replaced this one.

	// XID and Snapshot are set if a lost slot did not deliver the change. They identify the change's transaction and the
	// transactions that had committed by then.
	XID      int64
	Snapshot string
}
