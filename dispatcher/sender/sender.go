// Package sender is the contract between the dispatcher and the packages that make requests, webhook and broker. A
// Sender gets a Round, and returns its Result. It knows nothing of lanes, schedules or the database.
package sender

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// Round is one or several attempts of a delivery in quick succession.
type Round struct {
	Event    *outbox.Event
	First    int // number of its first attempt, from 1
	Attempts int // maximum number of attempts
	ReplayID string
	// Queued is the part of a batch's longest wait that the delivery has spent in its lane. Its batch waits that much
	// less.
	Queued time.Duration
	// Alone means that the delivery gets a batch of its own.
	Alone bool
	// IsRetry means that an earlier round has failed. Such deliveries share no batch with new ones.
	IsRetry bool
	// Control can end the round early; nil for none.
	Control Control
	// Withdrawal and Term may be nil.
	Withdrawal Withdrawal
	Term       Term
	// Retrying ends when the relay stops. The round then makes no request after its first. Nil never ends.
	Retrying context.Context
}

// IsStopped reports whether Retrying has ended.
func (r Round) IsStopped() bool { return r.Retrying != nil && r.Retrying.Err() != nil }

// UntilStopped returns a context for the waits between attempts, which also ends with Retrying.
func (r Round) UntilStopped(ctx context.Context) (_ context.Context, release func()) {
	ctx, cancel := context.WithCancel(ctx)
	if r.Retrying == nil {
		return ctx, cancel
	}
	unregister := context.AfterFunc(r.Retrying, cancel)
	return ctx, func() {
		unregister()
		cancel()
	}
}

// Withdrawal reports whether a user has discarded, cancelled or erased an event.
type Withdrawal interface {
	IsWithdrawn() bool
}

// IsWithdrawn reports whether the round must end. A sender asks immediately before each request, after all its waits.
func (r Round) IsWithdrawn() bool { return r.Withdrawal != nil && r.Withdrawal.IsWithdrawn() }

// Control keeps inline retries from flooding a receiver that is full.
type Control interface {
	// AllowsRetry reports whether another attempt may follow a failed attempt. If not, the sender ends the round, and gets
	// the remaining attempts in a later round.
	AllowsRetry(failed outbox.Attempt) bool
}

// Result is the result of a round.
type Result struct {
	Verdict  outbox.Verdict // on the last attempt
	Attempts []outbox.Attempt
	Receipt  outbox.Receipt // matters only if the Verdict is Delivered

	// Defect is why the event can't be sent at all; "" if it can.
	Defect string
	// WasStopped means that another attempt would have followed; see Round.Retrying.
	WasStopped bool
	// WasShared means that the last request had other events too.
	WasShared bool
	// Route is what the last attempt has shown about the event's way through a broker.
	Route Route
}

// Route says whether a broker has a way for an event.
type Route uint8

// The routes.
const (
	RouteUnknown Route = iota // The destination is no queue, or the attempt has failed for another reason.
	RouteFound
	RouteRefused // The broker's answer may concern only this event.
)

// Sender makes the attempts of a round. It returns an error only if ctx ended before the result was known.
type Sender interface {
	Send(ctx context.Context, round Round) (Result, error)
}

// Printable returns a response as a text that Postgres can store.
func Printable(answer []byte) string {
	return strings.ReplaceAll(strings.ToValidUTF8(string(answer), "\uFFFD"), "\x00", "\uFFFD")
}

// FailureOf returns what an attempt has shown that got an error instead of an answer.
func FailureOf(err error) outbox.Failure {
	if IsTimeout(err) {
		return outbox.TimedOut
	}
	return outbox.Unreachable
}

// IsTimeout reports whether an attempt has failed by a time-out.
func IsTimeout(err error) bool {
	var slow interface{ Timeout() bool }
	return errors.As(withoutURL(err), &slow) && slow.Timeout()
}

func withoutURL(err error) error {
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		return wrapped.Err
	}
	return err
}

// Describe returns the text of an error without the URL, which may contain a secret.
func Describe(err error) string {
	text := Printable([]byte(withoutURL(err).Error()))
	if IsTimeout(err) {
		return "time-out: " + text
	}
	return text
}
