package aws

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/smithy-go"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
	"github.com/cdc-relay/cdc-relay/internal/lib/batch"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// maxBytes is the highest limit, in bytes, of a message and of a call in SQS, SNS and EventBridge. Queues and topics
// can have lower ones.
const maxBytes = 1 << 20

// Sized is an entry that knows its size in bytes, as its service counts it.
type Sized interface{ Size() int }

// Call sends entries. It returns an error for each, nil if it is stored, or the SDK's error if the whole call failed.
type Call[E Sized] func(ctx context.Context, entries []E) ([]error, error)

// NewBatcher publishes messages in calls of up to ten entries and limit bytes.
func NewBatcher[E Sized](limit int, entry func(*broker.Message) E, call Call[E]) *broker.Batcher {
	limits := batch.Limits{MaxEvents: 10, MaxBytes: limit, MaxWait: 2 * time.Millisecond}
	return broker.NewBatcher(limits, 0, func(ctx context.Context, messages []*broker.Message) ([]error, error) {
		entries := make([]E, len(messages))
		for i, m := range messages {
			entries[i] = entry(m)
		}
		return Send(ctx, limit, entries, call), nil
	})
}

// Send sends entries in as few calls as limit, in bytes, permits. It returns an error for each, nil if it is stored.
func Send[E Sized](ctx context.Context, limit int, entries []E, call Call[E]) []error {
	failed := make([]error, len(entries))
	var calls sync.WaitGroup
	for first := 0; first < len(entries); {
		end, size := first+1, entries[first].Size()
		for end < len(entries) && size+entries[end].Size() <= limit {
			size += entries[end].Size()
			end++
		}
		part, of := entries[first:end], failed[first:end]
		calls.Go(func() { sendTogether(ctx, part, of, call) })
		first = end
	}
	calls.Wait()
	return failed
}

// sendTogether sends entries in one call. If the service rejects the call for its contents, sendTogether splits it in
// halves until only the invalid entries fail.
func sendTogether[E Sized](ctx context.Context, entries []E, failed []error, call Call[E]) {
	each, err := call(ctx, entries)
	switch {
	case err == nil:
		copy(failed, each)
		return
	case len(entries) > 1 && rejectsContents(err):
		half := len(entries) / 2
		sendTogether(ctx, entries[:half], failed[:half], call)
		sendTogether(ctx, entries[half:], failed[half:], call)
		return
	case len(entries) == 1:
		err = broker.Oversized(err, entries[0].Size(), maxBytes)
	default:
		if answer, ok := errors.AsType[smithy.APIError](err); ok {
			err = &smithy.GenericAPIError{Code: answer.ErrorCode(), Message: outbox.OmittedResponse(len(entries))}
		}
	}
	err = CallError(err)
	for i := range failed {
		failed[i] = err
	}
}

// rejectsContents reports whether a service rejected a call because of its entries, and not because of the target,
// permissions or throttling.
func rejectsContents(err error) bool {
	if isTooLarge(err) {
		return true
	}
	var answer smithy.APIError
	if !errors.As(err, &answer) {
		return false
	}
	code, text := answer.ErrorCode(), answer.ErrorMessage()
	return isMessageFault(code, text) || containsAny(text, "too large") ||
		containsAny(code, "toolarge", "invalidmessage", "invalidparameter", "invalidattribute", "validation")
}

// isTooLarge reports whether a server or a proxy responded with 413.
func isTooLarge(err error) bool {
	var answered interface{ HTTPStatusCode() int }
	return errors.As(err, &answered) && answered.HTTPStatusCode() == http.StatusRequestEntityTooLarge
}

// Results has an error for each entry of a call; nil for an entry that the service has confirmed.
type Results []error

// NewResults returns the results of n entries, none of which is confirmed yet.
func NewResults(n int) Results {
	return slices.Repeat(Results{errors.New("the response has no result for the message")}, n)
}

// Set records the result of an entry whose id is its index.
func (r Results) Set(id *string, err error) {
	if i, isKnown := r.index(id); isKnown {
		r[i] = err
	}
}

// Confirm records that the service has stored an entry whose id is its index.
func (r Results) Confirm(entries []Entry, id, messageID *string) {
	if i, isKnown := r.index(id); isKnown {
		r[i], entries[i].of.StoredAs = nil, aws.ToString(messageID)
	}
}

func (r Results) index(id *string) (int, bool) {
	i, err := strconv.Atoi(aws.ToString(id))
	return i, err == nil && i >= 0 && i < len(r)
}
