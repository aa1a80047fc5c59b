// Package streak marks the log lines of a task that is retried, so that the log of a process can report a run of equal
// failures once. Package logging does that; any other logger gets every line.
package streak

import (
	"sync/atomic"

	"github.com/rs/zerolog"
)

// Streak counts the failures of a task since its last success. The zero value has none, and it is safe for concurrent
// use.
type Streak struct{ failures atomic.Int64 }

// Failed counts a failure, and adds the task and the count to its log line.
func (s *Streak) Failed(line *zerolog.Event, task string) *zerolog.Event {
	return line.Str("task", task).Bool("failing", true).Int64("failures", s.failures.Add(1))
}

// Succeeded ends the streak with a log line. It logs nothing if the task has not failed.
func (s *Streak) Succeeded(log zerolog.Logger, task string) {
	if failures := s.failures.Swap(0); failures > 0 {
		log.Info().Str("task", task).Bool("failing", false).Int64("failures", failures).Msg("a task succeeds again")
	}
}

// Reset ends the streak of a task that logs its success in its own words.
func (s *Streak) Reset() { s.failures.Store(0) }
