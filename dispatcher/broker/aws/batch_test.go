package aws_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/aws/smithy-go"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
	"github.com/cdc-relay/cdc-relay/dispatcher/broker/aws"
)

// entry is its size in bytes.
type entry int

func (e entry) Size() int { return int(e) }

// TestBatchSplitsRefusedCalls: a call that is refused as a whole refuses only the entries that are at fault.
func TestBatchSplitsRefusedCalls(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		entries []entry
		most    int // of a call, as the service has it
		code    string
		refused []entry // entries that are refused for good
		calls   int     // at most
	}{
		"all fit":                      {[]entry{10, 10, 10}, 100, "BatchRequestTooLong", nil, 1},
		"more than a call":             {[]entry{60, 60, 30}, 100, "BatchRequestTooLong", nil, 2},
		"the queue has a lower limit":  {[]entry{10, 10, 10, 10}, 20, "AWS.SimpleQueueService.BatchRequestTooLong", nil, 3},
		"one is larger than any call":  {[]entry{10, 10, 200, 10}, 100, "BatchRequestTooLong", []entry{200}, 3},
		"one of a lower limit's calls": {[]entry{10, 50, 10, 10}, 30, "BatchRequestTooLong", []entry{50}, 7},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var mu sync.Mutex
			var calls int
			var kept []entry
			call := func(_ context.Context, entries []entry) ([]error, error) {
				mu.Lock()
				defer mu.Unlock()
				calls++
				size := 0
				for _, e := range entries {
					size += e.Size()
				}
				if size > c.most {
					return nil, &smithy.GenericAPIError{Code: c.code, Message: "more than the limit"}
				}
				kept = append(kept, entries...)
				return make([]error, len(entries)), nil
			}
			for i, err := range aws.Send(t.Context(), 100, c.entries, call) {
				var refusal *broker.Refusal
				refused := errors.As(err, &refusal) && refusal.Permanent
				want := slices.Contains(c.refused, c.entries[i])
				if refused != want || want == slices.Contains(kept, c.entries[i]) {
					t.Errorf("entry %d of %d bytes: %v; kept: %v", i, c.entries[i], err, kept)
				}
			}
			if calls > c.calls {
				t.Errorf("%d calls, want at most %d", calls, c.calls)
			}
		})
	}
}

// TestBatchKeepsErrorsOfTheTarget: an error that is not about the entries is one for all, after one call.
func TestBatchKeepsErrorsOfTheTarget(t *testing.T) {
	t.Parallel()
	calls := 0
	call := func(context.Context, []entry) ([]error, error) {
		calls++
		return nil, &smithy.GenericAPIError{Code: "QueueDoesNotExist", Message: "There is no such queue."}
	}
	for _, err := range aws.Send(t.Context(), 100, []entry{1, 2, 3}, call) {
		var refusal *broker.Refusal
		if err == nil || errors.As(err, &refusal) {
			t.Errorf("%v, want an error that another attempt may not have", err)
		}
	}
	if calls != 1 {
		t.Errorf("%d calls, want 1", calls)
	}
}

func TestNameOfQueueDoesNotClassifyError(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"throttled", "overlimit", "toolong", "validation"} {
		var calls atomic.Int32
		call := func(context.Context, []entry) ([]error, error) {
			calls.Add(1)
			return nil, &smithy.GenericAPIError{Code: "AccessDenied", Message: "No access to arn:aws:sqs:eu-west-1:1:" + name}
		}
		err := aws.Send(t.Context(), 100, []entry{1, 2}, call)[0]
		if _, refused := errors.AsType[*broker.Refusal](err); err == nil || refused || calls.Load() != 1 {
			t.Errorf("%s: %#v after %d calls, want a plain error after one", name, err, calls.Load())
		}
	}
}

func TestErrorOfACallQuotesNoOtherEntry(t *testing.T) {
	t.Parallel()
	call := func(context.Context, []entry) ([]error, error) {
		return nil, &smithy.GenericAPIError{Code: "InternalFailure", Message: "can't store alice"}
	}
	for entries, want := range map[int]bool{1: true, 2: false} {
		text := aws.Send(t.Context(), 100, make([]entry, entries), call)[0].Error()
		if strings.Contains(text, "alice") != want || !strings.Contains(text, "InternalFailure") {
			t.Errorf("a call with %d entries fails with %q", entries, text)
		}
	}
}

// The codes are those that the SDKs of SQS, SNS and EventBridge list.
func TestEntryErrorsSayWhomTheyConcern(t *testing.T) {
	t.Parallel()
	for want, codes := range map[string][]string{
		"throttled": {"ThrottlingException", "RequestThrottled", "KmsThrottled", "KMSThrottling", "Throttled", "OverLimit"},
		"permanent": {"InvalidMessageContents", "MalformedDetail", "BatchRequestTooLong"},
		"maybe one message": {
			"NotAuthorizedForDetailTypeException", "InvalidArgument", "RedactionFailure", "InvalidAttributeValue",
		},
		"outage": {
			"InternalFailure", "InternalError", "AccessDeniedException", "AuthorizationError", "InvalidAccountIdException",
			"NotAuthorizedForSourceException", "KmsAccessDenied", "KMSDisabled", "QueueDoesNotExist", "NotFound",
		},
	} {
		for _, code := range codes {
			got := "outage"
			switch refusal, ok := errors.AsType[*broker.Refusal](aws.EntryError(&code, new("text"))); {
			case ok && refusal.RetryAfter > 0:
				got = "throttled"
			case ok && refusal.Permanent:
				got = "permanent"
			case ok && refusal.OneMessage:
				got = "maybe one message"
			}
			if got != want {
				t.Errorf("%s is %s, want %s", code, got, want)
			}
		}
	}
}
