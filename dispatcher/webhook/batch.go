package webhook

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"slices"
	"strconv"

	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/lib/batch"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// BatchSender sends several events in one request. Each lane sends one event at a time, so that a batch never contains
// two events of an aggregate.
//
// A batch's id is a hash of its events' ids, so a retry of the same events has the same id. If the receiver rejects a
// batch, BatchSender splits it in halves until only the rejected events fail. It is safe for concurrent use.
type BatchSender struct {
	http    *Sender
	busy    *busyConnections
	batches *batch.Caller[batched, batchedResult]
}

// batched is one event of a batch.
type batched struct {
	round sender.Round
	item  []byte // the event's element of the JSON array
}

func isWithdrawn(e batched) bool { return e.round.IsWithdrawn() }

type batchedEvents []batched

// IsWithdrawn implements sender.Withdrawal: one withdrawn event ends the round of the batch.
func (events batchedEvents) IsWithdrawn() bool { return slices.ContainsFunc(events, isWithdrawn) }

type batchedResult struct {
	sender.Result
	err error
}

// NewBatchSender returns a sender that sends batches through of, whose client has a number of connections.
func NewBatchSender(of *Sender, limits batch.Limits, connections int) *BatchSender {
	b := &BatchSender{http: of, busy: &busyConnections{limit: connections}}
	b.batches = batch.NewCaller(limits, 0, func(ctx context.Context, events []batched) ([]batchedResult, error) {
		return b.deliver(ctx, events, events[0].round.Attempts), nil
	})
	return b
}

// Send implements sender.Sender.
func (b *BatchSender) Send(ctx context.Context, round sender.Round) (sender.Result, error) {
	item, err := b.http.options.Encoder.Item(ctx, round.Event)
	if ctx.Err() != nil {
		return sender.Result{}, ctx.Err()
	}
	if err != nil {
		return sender.Result{Defect: err.Error()}, nil
	}
	if round.Alone {
		result := b.deliver(ctx, batchedEvents{{round, item}}, round.Attempts)[0]
		return result.Result, result.err
	}
	// A request has one attempt limit, one replay and one payload version.
	group := strconv.Itoa(round.Attempts) + strconv.FormatBool(round.IsRetry) + round.ReplayID + " " +
		round.Event.PayloadVersion
	// A batch that waits for a connection stays open. Otherwise a steady trickle would fill the connections with batches
	// of one or two events, and a backlog would queue behind those.
	haste := batch.Haste{Waited: round.Queued, Busy: b.busy.whenFree, MaxBusy: b.http.options.Timeout / 2}
	if round.Retrying != nil { // With a long max_wait, a stop would mistake the receiver for a slow one.
		haste.Stop = round.Retrying.Done()
	}
	result, err := b.batches.DoLate(ctx, group, batched{round, item}, len(item), haste)
	return result.Result, cmp.Or(err, result.err)
}

// deliver sends the events that are not withdrawn.
func (b *BatchSender) deliver(ctx context.Context, events batchedEvents, attempts int) []batchedResult {
	results, _ := batch.Without(events, isWithdrawn, batchedResult{}, func(events []batched) ([]batchedResult, error) {
		return b.deliverAll(ctx, events, attempts), nil
	})
	return results
}

// deliverAll sends events. If the receiver rejects the batch, it sends each half separately. If an event is withdrawn
// before an attempt, the others get the remaining attempts.
func (b *BatchSender) deliverAll(ctx context.Context, events batchedEvents, attempts int) []batchedResult {
	result, err := b.send(ctx, events, attempts)
	verdict, left := result.Verdict, attempts-len(result.Attempts)
	var results []batchedResult
	switch {
	case err == nil && len(events) > 1 && isRejected(result):
		half := len(events) / 2
		results = append(b.sendPart(ctx, events[:half], left), b.sendPart(ctx, events[half:], left)...)
	case err == nil && left > 0 && !result.WasStopped && verdict == (outbox.Verdict{}) && events.IsWithdrawn():
		results = b.deliver(ctx, events, left)
	default:
		result.Attempts = slices.Clip(result.Attempts) // Each delivery appends its later attempts.
		for _, e := range events {
			result.Receipt = b.http.receipt(result, e.item)
			results = append(results, batchedResult{result, err})
		}
		return results
	}
	for i := range results {
		results[i].Attempts = slices.Concat(result.Attempts, results[i].Attempts)
	}
	return results
}

// sendPart sends a part of a rejected batch. After a stop, it leaves the part to a later round.
func (b *BatchSender) sendPart(ctx context.Context, events batchedEvents, attempts int) []batchedResult {
	if events[0].round.IsStopped() {
		return slices.Repeat([]batchedResult{{WasStopped: true}}, len(events))
	}
	return b.deliver(ctx, events, max(1, attempts))
}

// isRejected reports whether the receiver has read the batch and not accepted it. Smaller batches would not help if the
// receiver is unreachable or denies access.
func isRejected(r sender.Result) bool {
	if r.Verdict.Delivered || r.Verdict.RetryAfter > 0 || r.Defect != "" || len(r.Attempts) == 0 {
		return false
	}
	switch last := r.Attempts[len(r.Attempts)-1]; last.Status {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed,
		http.StatusTooManyRequests:
		return false
	default:
		return last.Failure == outbox.Refused && last.Status >= 400
	}
}

func (b *BatchSender) send(ctx context.Context, events batchedEvents, attempts int) (sender.Result, error) {
	var body bytes.Buffer
	round, ids := events[0].round, sha256.New()
	round.Attempts, round.Withdrawal = attempts, events
	between := byte('[')
	for _, e := range events {
		body.WriteByte(between)
		body.Write(e.item)
		between = ','
		ids.Write([]byte(e.round.Event.SentID() + "\n"))
		round.First = min(round.First, e.round.First)
	}
	body.WriteByte(']')
	x := &exchange{ctx: ctx, sender: b.http, round: round, busy: b.busy}
	x.setBatch("batch_"+hex.EncodeToString(ids.Sum(nil)[:16]), body.Bytes())
	result, err := x.run()
	if len(events) > 1 {
		omitResponses(result.Attempts, len(events))
		result.WasShared = true
	}
	return result, err
}
