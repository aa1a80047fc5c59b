package stall

import (
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/lib/wakeup"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/relay/replication"
)

const (
	// firstCheck is how long the stream's position must stand still before the relay asks the server why.
	firstCheck = 5 * time.Second
	// checkInterval is the time between further queries.
	checkInterval = 10 * time.Second
)

// walsenderWatch detects a walsender that the server holds back. On the connection, that looks the same as an idle
// server or the decoding of a huge transaction, so only a cause that the server names counts.
type walsenderWatch struct {
	// inspect returns the cause that blocks the walsender. flushed is from its previous result.
	inspect func(flushed outbox.LSN) (provision.Walsender, error)
	// unconfirmed signals that the server has WAL past the slot. Without that, the stream is idle and needs no query.
	unconfirmed wakeup.Signal

	behind    bool       // unconfirmed was sent at this position
	position  outbox.LSN // the highest LSN that the server has reported
	nextCheck time.Time
	last      provision.Walsender // zero until the first query at this position
	since     time.Time           // when consecutive queries began to find a cause
	confirmed bool                // Two consecutive queries have found a cause.
}

// check returns the stall of the walsender, if it has one.
func (w *walsenderWatch) check(status replication.Status, now time.Time) (_ stall, blocked bool) {
	if w.nextCheck.IsZero() || status.State != replication.Streaming || status.ServerEnd > w.position {
		*w = walsenderWatch{
			inspect: w.inspect, unconfirmed: w.unconfirmed, position: status.ServerEnd,
			nextCheck: now.Add(tempo.Scale(firstCheck)),
		}
		w.unconfirmed.Take()
	}
	w.behind = w.unconfirmed.Take() || w.behind
	if w.behind && !now.Before(w.nextCheck) {
		w.nextCheck = now.Add(tempo.Scale(checkInterval))
		if found, err := w.inspect(w.last.Flushed); err == nil { // An outage of the server shows in other stalls.
			w.confirmed = w.last.Blocked != nil && found.Blocked != nil
			if !w.confirmed {
				w.since = now
			}
			w.last = found
		}
	}
	if !w.confirmed {
		return stall{}, false
	}
	reason := "new commits can't reach the relay: " + w.last.Blocked.Error()
	return stall{part: "reading", since: w.since, reason: reason, certain: true}, true
}
