package broker

import (
	"cmp"
	"context"

	"github.com/cdc-relay/cdc-relay/internal/batch"
)

// Batcher publishes messages that are in flight together in one call, for services that take several at once.
// Each lane has one message in flight, so that no call has two of an aggregate. It is safe for concurrent use.
type Batcher struct {
	*batch.Caller[*Message, error]
}

// NewBatcher returns a Batcher that makes at most so many calls at a time, 0 for any number. call returns an error
// for each message, nil for one that was accepted, or one for all.
func NewBatcher(
	o batch.Limits, calls int, call func(ctx context.Context, messages []*Message) ([]error, error),
) *Batcher {
	return &Batcher{batch.NewCaller(o, calls, call)}
}

// Publish sends a message with others.
func (b *Batcher) Publish(ctx context.Context, m *Message) error {
	size := len(m.Body)
	for _, f := range m.Header {
		size += len(f.Name) + len(f.Value)
	}
	refused, err := b.Do(ctx, "", m, size)
	return cmp.Or(err, refused)
}

// Close does nothing. It completes a Publisher that has no connections of its own.
func (b *Batcher) Close() error { return nil }
