package schedule

import (
	"context"
	"time"
	"unique"
)

// Table has the open events.
type Table interface {
	// ReadOpen returns up to Chunk open events after a seq, in order, and the events of some entities that can be claimed.
	ReadOpen(ctx context.Context, after int64, entities []string) (chunk, fronts []OpenEvent, err error)
}

// ClaimFunc claims events of several lists. It follows each look that has succeeded, if only with no list.
type ClaimFunc func(ctx context.Context, lists []Wanted) ([]Claimed, error)

// Wanted asks for the first Count events that can be claimed among some.
type Wanted struct {
	Seqs  []int64
	Count int
}

// Claimed is an event that a claim has returned.
type Claimed struct {
	Seq              int64
	Group            GroupKey
	ID, Type, Entity string
}

// Routes say which handler gets a partner's events.
type Routes interface {
	RouteOf(partner string) Route
	// Handlers returns the number of different ones.
	Handlers() int
}

// Route describes a partner's handler.
type Route struct {
	Name     string // It is equal for the routes to one URL or function.
	IsShared bool   // Several of the process's partners have this handler.
	IsHTTP   bool
	Timeout  time.Duration // of an HTTP handler
	// MinConcurrency is the highest of the routes to this URL, because it describes the service.
	MinConcurrency int
}

// Pauses say which partners and groups are held because of their handler's trouble.
type Pauses interface {
	PermitOfPartner(partner string) Permit
	PermitOfGroup(GroupKey) Permit
	// Probing notes that a probe has begun.
	Probing(GroupKey)
}

// Permit says which events of a partner or a group may start now.
type Permit struct {
	IsPaused    bool // None may.
	IsThrottled bool // The handler has asked for the pause.
	IsProbe     bool // One may.
	HasFailed   bool

	// These fields choose the probe.
	FailedTypes []unique.Handle[string]
	WantsOldest bool
}
