package stall

import (
	"errors"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/wakeup"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/relay/replication"
)

func TestWalsenderIsReportedOnlyWhileACauseHoldsItBack(t *testing.T) {
	t.Parallel()
	never, always := func(int) bool { return false }, func(int) bool { return true }
	between := func(from, to int) func(int) bool {
		return func(second int) bool { return from <= second && second < to }
	}
	for name, c := range map[string]struct {
		state             replication.State
		advances, blocked func(second int) bool
		queries, reported int // within a minute; reported counts seconds
	}{
		"events flow":                  {replication.Streaming, always, never, 0, 0},
		"a slow standby keeps up":      {replication.Streaming, always, always, 0, 0},
		"paused or decoding":           {replication.Streaming, never, never, 6, 0},
		"idle":                         {replication.Streaming, never, never, 0, 0},
		"blocked for a moment":         {replication.Streaming, never, between(10, 20), 6, 0},
		"blocked":                      {replication.Streaming, never, always, 6, 45},
		"blocked until it advances":    {replication.Streaming, between(20, 60), always, 2, 5},
		"repaired on an idle server":   {replication.Streaming, never, between(0, 20), 6, 10},
		"another process has the slot": {replication.Standby, never, always, 0, 0},
	} {
		var second, queries, reported int
		w := walsenderWatch{unconfirmed: wakeup.NewSignal(), inspect: func(outbox.LSN) (found provision.Walsender, _ error) {
			if queries++; c.blocked(second) {
				found.Blocked = errors.New("a standby is away")
			}
			return found, nil
		}}
		status := replication.Status{State: c.state}
		for ; second < 60; second++ {
			if c.advances(second) {
				status.ServerEnd++
			}
			if name != "idle" {
				w.unconfirmed.Send()
			}
			if _, blocked := w.check(status, time.Unix(int64(second), 0)); blocked {
				reported++
			}
		}
		if queries != c.queries || reported != c.reported {
			t.Errorf("%s: %d queries and reported for %d s, want %d and %d", name, queries, reported, c.queries, c.reported)
		}
	}
}
