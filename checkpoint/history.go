package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// History reports which events the current server has records of. A *reconcile.Reconciler is one.
type History interface {
	// IsStreamed reports whether the stream's events come from the server that started at serverStart.
	IsStreamed(serverStart time.Time) bool
	// SettledBefore returns the position before which the database has a record of every delivery.
	SettledBefore(ctx context.Context, db postgres.Executor) (outbox.LSN, error)
	// IsTakenOver reports whether another process streams the slot.
	IsTakenOver(ctx context.Context, db postgres.Executor) (bool, error)
}

// errMarksWithheld rolls back a transaction that has marked rows which must stay unmarked. The next transaction records
// the same outcomes without these marks.
var errMarksWithheld = errors.New("the server has changed since the events were read")

var errTakenOver = errors.New("another process has taken over the slot, and has yet to confirm the event of a delivery")

// withholdMarks keeps outcomes from marking rows if the server has changed since their events were read.
//
// After a restore or a failover, the database may lack an event's other dead letters, or have a new row with the
// event's id. A mark would then hide a row that still has to be sent, because the relay never searches marked rows. No
// row stays unmarked for good: the next connection reads these events again and finds their records.
//
// Another process may have done so already, and found a dead letter still open. So the delivery of a letter waits until
// that process has confirmed the event. A process that connects later waits for this transaction before it reads.
func (s *Settler) withholdMarks(ctx context.Context, tx pgx.Tx, serverStart time.Time, part []outbox.Outcome) error {
	if s.options.History == nil || s.options.History.IsStreamed(serverStart) {
		return nil
	}
	settled, err := s.options.History.SettledBefore(ctx, tx)
	if err != nil {
		return err
	}
	isUnsafe := func(o outbox.Outcome) bool { return o.Mark.IsDue() && o.Event.Position.Commit >= settled }
	if slices.ContainsFunc(part, func(o outbox.Outcome) bool { return o.Kind.HasLetter() && isUnsafe(o) }) {
		if taken, err := s.options.History.IsTakenOver(ctx, tx); err != nil || taken {
			return cmp.Or(err, errTakenOver)
		}
	}
	for i := range part {
		if isUnsafe(part[i]) {
			part[i].Mark, err = outbox.MarkNotYet, errMarksWithheld
		}
	}
	return err
}
