package account

import (
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

// deliveryStates are the names that customers see.
var deliveryStates = map[deadletter.State]State{
	deadletter.Delivered: "delivered", deadletter.Scheduled: "pending", deadletter.Dead: "failed",
	deadletter.Discarded: "cancelled",
}

const (
	maxPayloadBytes = 256 << 10
	// resendBatch limits one transaction, for which the relay's own transactions wait.
	resendBatch = 1000
)

// Delivery is one event at one endpoint.
type Delivery struct {
	ID            string     `json:"id"`
	EventID       string     `json:"event_id"`
	EventType     string     `json:"event_type"` // It is empty if the event is no longer stored.
	State         State      `json:"state"`
	CreatedAt     time.Time  `json:"created_at"`
	AttemptCount  int        `json:"attempt_count"`
	LastAttempt   *Attempt   `json:"last_attempt,omitempty"`
	NextAttemptAt *time.Time `json:"next_attempt_at,omitempty"`
}

func (r record) show() Delivery {
	d := Delivery{
		ID: r.position.String(), EventID: r.ID, EventType: r.EventType, State: deliveryStates[r.State],
		CreatedAt: r.CommittedAt, AttemptCount: r.Attempts, NextAttemptAt: r.Next,
	}
	switch {
	case r.InFlight != nil:
		d.LastAttempt, d.AttemptCount = new(attemptInFlight(*r.InFlight)), r.Attempts+1
	case r.Last != nil:
		d.LastAttempt = new(showAttempt(*r.Last))
	}
	return d
}

// DeliveryDetail is a delivery with its payload and attempts.
type DeliveryDetail struct {
	Delivery
	Payload   *string   `json:"payload"` // It is nil if it isn't available.
	Base64    bool      `json:"payload_base64,omitempty"`
	Truncated bool      `json:"payload_truncated,omitempty"`
	Attempts  []Attempt `json:"attempts"` // The newest comes first.
}

// Delivery returns one delivery of an endpoint.
func (a Account) Delivery(ctx context.Context, endpoint, id string) (d DeliveryDetail, err error) {
	s, err := a.find(ctx, endpoint)
	if err != nil {
		return d, err
	}
	r, err := a.record(ctx, endpoint, id)
	if err != nil {
		return d, err
	}
	event, err := a.event(ctx, r)
	if err != nil {
		return d, err
	}
	if d.Delivery = r.show(); event != nil {
		d.EventType = event.EventType
		// A transform may remove fields that the customer must not see. An operator may have discarded the event for
		// the same reason.
		if settingsOf(s.Row)["transform"] == nil && r.State != deadletter.Discarded {
			d.setPayload(event)
		}
	}
	scan := func(row pgx.CollectableRow) (Attempt, error) {
		attempt, err := pgx.RowTo[outbox.Attempt](row)
		return showAttempt(attempt), err
	}
	d.Attempts, err = postgres.Select(ctx, a.o.Database, "read attempts", scan, a.sql(selectAttempts), r.args(endpoint))
	if r.InFlight != nil {
		d.Attempts = slices.Insert(d.Attempts, 0, *d.LastAttempt)
	}
	return d, err
}

func (d *DeliveryDetail) setPayload(e *outbox.Event) {
	shown := e.Payload[:min(len(e.Payload), maxPayloadBytes)]
	d.Payload, d.Base64, d.Truncated = new(string(shown)), e.Kind == outbox.Binary, len(shown) < len(e.Payload)
	if d.Base64 {
		*d.Payload = base64.StdEncoding.EncodeToString(shown)
	}
}

// Resent counts the deliveries that the relay is about to send.
type Resent struct {
	Count int  `json:"scheduled"`
	More  bool `json:"more"` // Further deliveries have failed.
}

// Resend sends one event again, with its id unchanged. A pending one gets its next attempt now.
func (a Account) Resend(ctx context.Context, endpoint, id string) (resent Resent, err error) {
	if _, err := a.find(ctx, endpoint); err != nil {
		return resent, err
	}
	r, err := a.record(ctx, endpoint, id)
	if err != nil {
		return resent, err
	}
	err = a.act(ctx, "delivery.resend", endpoint, detail{"event": r.ID}, func(s destination.Status) (err error) {
		letter := deadletter.Filter{IDs: []int64{r.LetterID}, States: []deadletter.State{r.State}}
		switch {
		case stateOf(s) == Disabled:
			return errDisabled
		case r.State == deadletter.Scheduled:
			resent.Count, err = a.o.Letters.Retry(ctx, letter, uuid.NewString(), 1)
		case r.State == deadletter.Dead:
			if _, err := a.eventToResend(ctx, r); err != nil {
				return err
			}
			resent.Count, err = a.o.Letters.Replay(ctx, letter, uuid.NewString(), 1)
		case r.State == deadletter.Delivered:
			resent.Count, err = 1, a.repeat(ctx, s.Row, r)
		default:
			return StateError("this delivery was cancelled; please contact support")
		}
		return err
	})
	return resent, err
}

// eventToResend returns the event of a delivery, or an error if it is gone.
func (a Account) eventToResend(ctx context.Context, r record) (*outbox.Event, error) {
	event, err := a.event(ctx, r)
	if err == nil && event == nil {
		return nil, StateError("the event is no longer stored, so it can't be sent again")
	}
	return event, err
}

func (a Account) repeat(ctx context.Context, to destination.Row, r record) error {
	event, err := a.eventToResend(ctx, r)
	if err != nil {
		return err
	}
	return pgx.BeginFunc(ctx, a.o.Database, func(tx pgx.Tx) error {
		return a.o.Letters.Enqueue(ctx, tx, outbox.Outcome{
			Event: event, Destination: to.Name, DestinationID: to.ID, Tries: r.Attempts, ReplayID: uuid.NewString(),
			Kind: outbox.KindResend, Reason: "resent in the portal",
		})
	})
}

const selectFailed = `SELECT id FROM {schema}.dead_letters d WHERE {endpoint} AND state = 'DEAD' AND payload IS NOT NULL
	ORDER BY {position} LIMIT @limit`

// ResendFailed sends the oldest failed deliveries of an endpoint again, in their order.
func (a Account) ResendFailed(ctx context.Context, endpoint string) (resent Resent, err error) {
	s, err := a.find(ctx, endpoint)
	if err != nil {
		return resent, err
	}
	// operator.Service.ReplayHistory reads the retry's actor and destination from this entry.
	replayID := uuid.NewString()
	entry := a.intent("dead-letters.replay", replayID, detail{"destination": s.Name})
	err = a.o.Operator.Audit(ctx, entry, func() (string, error) {
		resent, err = a.scheduleFailed(ctx, s, replayID)
		return fmt.Sprintf("%d scheduled", resent.Count), err
	})
	return resent, err
}

func (a Account) scheduleFailed(ctx context.Context, s destination.Status, replayID string) (resent Resent, err error) {
	switch stateOf(s) {
	case Suspended:
		return resent, errSuspended
	case Disabled:
		return resent, errDisabled
	}
	ids, err := postgres.Select(ctx, a.o.Database, "find failed deliveries", pgx.RowTo[int64], a.sql(selectFailed),
		pgx.NamedArgs{"endpoint": s.ID, "limit": resendBatch + 1})
	if err != nil || len(ids) == 0 { // A filter without ids would select the dead letters of all tenants.
		return resent, err
	}
	resent.More = len(ids) > resendBatch
	failed := deadletter.Filter{IDs: ids, States: []deadletter.State{deadletter.Dead}}
	resent.Count, err = a.o.Letters.Replay(ctx, failed, replayID, resendBatch)
	return resent, err
}
