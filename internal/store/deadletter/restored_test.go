package deadletter_test

import (
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// TestOutcomeLeavesAnotherLetterWithItsID: a restore takes the sequences back while an attempt is in flight.
func TestOutcomeLeavesAnotherLetterWithItsID(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*outbox.Outcome){
		"another event":            func(o *outbox.Outcome) { o.Event.ID = "z" },
		"another destination":      func(o *outbox.Outcome) { o.Destination = "two" },
		"an event with the row id": func(o *outbox.Outcome) { o.Event.CommitTime = o.Event.CommitTime.Add(-time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			o := b.outcome("x", "one", outbox.Scheduled)
			b.record(t, o)
			o.Kind = outbox.KindClaimed
			o.LetterID, o.Result = 1, outbox.Delivered
			change(&o)
			b.record(t, o)
			b.wantLetters(t, "a SCHEDULED 503 timed")
		})
	}
}
