package unsent

import (
	"slices"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
)

// Row has the facts about an outbox row.
type Row struct {
	Age      Age
	Old      bool // last written before the outbox's horizon
	Attached bool // The row came with a partition that was attached after the horizon.
	Filtered bool // excluded by the user's row filter
	Erased   bool // see outboxtable.Table.IsErased
	History  bool // It seems to have been marked before the relay began; see Search.HistorySQL.
	Records  records
}

// Age says whether a delivery of the row would have left a record that still exists.
type Age string

// The ages.
const (
	Before  Age = "before"  // The row is older than the records.
	Unclear Age = "unclear" // The row has no time, or the answer depends on the time's unknown zone.
	Logged  Age = "logged"
)

// Record is a row of the relay's own tables that has the id of an outbox row.
type Record struct {
	Kind  Kind
	Match outboxtable.Match

	Stage     Stage  // of a delivery
	Recipient string // of a delivery
	Reason    Reason // of a report
}

// Kind is what a Record says.
type Kind string

// These records hold for one destination.
const (
	Delivered Kind = "DELIVERED"
	Parked    Kind = "SCHEDULED"
	Delayed   Kind = "DELAYED"
	Dead      Kind = "DEAD"
	Discarded Kind = "DISCARDED"
)

var (
	undelivered   = []Kind{Parked, Delayed, Dead, Discarded}
	deliveryKinds = append([]Kind{Delivered}, undelivered...)
)

// These records hold for all destinations.
const (
	Unmatched   Kind = "UNMATCHED"
	Skipped     Kind = "SKIPPED"   // by slot.backlog, or dismissed by an operator
	Withdrawn   Kind = "WITHDRAWN" // cancelled or erased
	Reported    Kind = "REPORTED"
	Requested   Kind = "REQUESTED" // An operator wants the row sent.
	Listed      Kind = "LISTED"    // A backlog has the row.
	MarkPending Kind = "UNMARKED"  // Every destination has the event, and the relay retries the mark.
)

// Stage says what the record of one delivery shows about the event's other deliveries.
type Stage string

// The stages.
const (
	Finished  Stage = "finished"  // before the slot's saved position, so all deliveries are recorded
	Open      Stage = "open"      // Other deliveries may have been in flight.
	Recovered Stage = "recovered" // made by recover for one destination, so it shows nothing
)

// parseRecord reads a record as the search returns it: kind, match, stage and detail, with spaces between them.
func parseRecord(text string) Record {
	var fields [4]string
	copy(fields[:], strings.SplitN(text, " ", len(fields)))
	r := Record{Kind: Kind(fields[0]), Match: outboxtable.Match(fields[1]), Stage: Stage(fields[2])}
	if r.Kind == Reported {
		r.Reason = Reason(fields[3])
	} else {
		r.Recipient = fields[3]
	}
	return r
}

// IsReported reports whether a report of the row is saved.
func (r Row) IsReported() bool {
	return r.Records.matching(outboxtable.Same, outboxtable.Unknown).has(Reported)
}

// WasRead reports whether a stream or a backlog has left a record of a delivery of the row.
func (r Row) WasRead() bool {
	return r.Records.matching(outboxtable.Same, outboxtable.Unknown).inStage(Finished, Open).has(deliveryKinds...)
}

type records []Record

func (all records) where(keep func(Record) bool) (kept records) {
	for _, r := range all {
		if keep(r) {
			kept = append(kept, r)
		}
	}
	return kept
}

func (all records) matching(matches ...outboxtable.Match) records {
	return all.where(func(r Record) bool { return slices.Contains(matches, r.Match) })
}

func (all records) inStage(stages ...Stage) records {
	return all.where(func(r Record) bool { return slices.Contains(stages, r.Stage) })
}

func (all records) except(kinds ...Kind) records {
	return all.where(func(r Record) bool { return !slices.Contains(kinds, r.Kind) })
}

func (all records) has(kinds ...Kind) bool {
	return slices.ContainsFunc(all, func(r Record) bool { return slices.Contains(kinds, r.Kind) })
}

// recipients returns each recipient of the deliveries once.
func (all records) recipients() (found []string) {
	for _, r := range all {
		if r.Recipient != "" && !slices.Contains(found, r.Recipient) {
			found = append(found, r.Recipient)
		}
	}
	return found
}

// reason returns why the row was reported; "" if it wasn't.
func (all records) reason() Reason {
	for _, r := range all {
		if r.Kind == Reported {
			return r.Reason
		}
	}
	return ""
}
