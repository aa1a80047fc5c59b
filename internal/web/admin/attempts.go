package admin

import (
	"time"

	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// run has consecutive attempts with the same result. A page shows that result once.
type run[T any] []T

// First returns the oldest attempt.
func (r run[T]) First() T { return r[0] }

// Last returns the newest attempt.
func (r run[T]) Last() T { return r[len(r)-1] }

func fold[T any](attempts []T, isEqual func(a, b T) bool) (runs []run[T]) {
	for _, a := range attempts {
		if last := len(runs) - 1; last >= 0 && isEqual(runs[last].First(), a) {
			runs[last] = append(runs[last], a)
		} else {
			runs = append(runs, run[T]{a})
		}
	}
	return runs
}

func foldAttempts(attempts []outbox.Attempt) []run[outbox.Attempt] {
	return fold(attempts, func(a, b outbox.Attempt) bool {
		return a.Status == b.Status && a.Error == b.Error && a.Answer == b.Answer && a.Location == b.Location
	})
}

func foldHistory(history []inbox.Attempt) []run[inbox.Attempt] {
	return fold(history, func(a, b inbox.Attempt) bool { return a.What == b.What && a.Reason == b.Reason })
}

// parseTime returns nil for a text that is no time. Another program may have written the history of an inbound event.
func parseTime(text string) *time.Time {
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return nil
	}
	return &at
}
