package logging

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/lib/streak"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/test/kit"
)

var (
	errShutdown = &pgconn.PgError{Severity: "FATAL", Code: pgerrcode.AdminShutdown}
	errPooler   = &pgconn.PgError{Severity: "FATAL", Code: pgerrcode.ProtocolViolation, Message: "no such database"}
	errDenied   = errors.New("permission denied")
)

// watched is a log at level info whose Postgres answers as the test says.
type watched struct {
	zerolog.Logger
	t      *testing.T
	out    kit.LogBuffer
	read   int
	answer atomic.Pointer[error]
	stop   func()
}

func testWatched(t *testing.T, test func(*watched)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &watched{t: t}
		w.answerWith(nil)
		log, filter := New(Options{Out: &w.out, Level: zerolog.InfoLevel})
		w.Logger, w.stop = log, filter.Watch(log, func(ctx context.Context) error {
			err := *w.answer.Load()
			if errors.Is(err, postgres.ErrSilent) {
				<-ctx.Done()
			}
			return err
		})
		defer w.stop()
		test(w)
	})
}

func (w *watched) answerWith(err error) { w.answer.Store(&err) }

// want lets a minute pass, and compares the messages since its last call.
func (w *watched) want(want ...string) {
	w.t.Helper()
	<-time.After(time.Minute)
	var got []string
	text := w.out.String()
	for text := range strings.Lines(text[w.read:]) {
		var l line
		if err := json.Unmarshal([]byte(text), &l); err != nil {
			w.t.Fatal(err)
		}
		got = append(got, l.Message)
	}
	w.read = len(text)
	if !slices.Equal(got, want) {
		w.t.Errorf("the log has %q, want %q", got, want)
	}
}

func TestOutageHidesOnlyErrorsThatItExplains(t *testing.T) {
	testWatched(t, func(w *watched) {
		w.answerWith(errShutdown)
		w.Error().Err(errShutdown).Msg("first")
		w.Error().Err(errShutdown).Msg("second")
		w.want("Postgres is unavailable")
		w.Error().Err(errDenied).Msg("other error")
		w.Error().Err(io.ErrUnexpectedEOF).Msg("other connection")
		w.Error().Err(errors.Join(errShutdown, errDenied)).Msg("both")
		w.Error().Err(errPooler).Msg("new cause")
		w.Error().Err(errPooler).Msg("same cause")
		w.want("other error", "other connection", "both", "new cause")
		w.answerWith(postgres.ErrSilent)
		w.want("Postgres is still unavailable, for another reason")
		w.answerWith(nil)
		w.want("Postgres is available again")
	})
}

func TestConnectionErrorsStayIfPostgresAnswers(t *testing.T) {
	testWatched(t, func(w *watched) {
		var s streak.Streak
		s.Failed(w.Warn(), "count").Err(errShutdown).Msg("failed")
		s.Succeeded(w.Logger, "count")
		w.want("failed", "a task succeeds again")
	})
}

func TestStopWritesTheHeldLines(t *testing.T) {
	testWatched(t, func(w *watched) {
		w.answerWith(postgres.ErrSilent)
		w.Error().Err(errShutdown).Msg("held")
		w.stop()
		w.Error().Err(errShutdown).Msg("stopped with an error")
		w.want("held", "stopped with an error")
	})
}

func TestTaskIsReportedWhenItsStateChanges(t *testing.T) {
	testWatched(t, func(w *watched) {
		var s streak.Streak
		fail := func(err error, message string) { s.Failed(w.Warn(), "count").Err(err).Msg(message) }
		fail(errDenied, "first")
		fail(errDenied, "repeat")
		fail(io.EOF, "other error")
		s.Succeeded(w.Logger, "count")
		s.Succeeded(w.Logger, "count")
		fail(io.EOF, "after a success")
		s.Reset()
		fail(io.EOF, "after a reset")
		w.want("first", "other error", "a task succeeds again", "after a success", "after a reset")
	})
}

func TestTaskThatOutlastsAnOutageIsReported(t *testing.T) {
	testWatched(t, func(w *watched) {
		var brief, lasting streak.Streak
		w.answerWith(errShutdown)
		brief.Failed(w.Warn(), "brief").Err(errShutdown).Msg("brief")
		lasting.Failed(w.Warn(), "lasting").Err(errShutdown).Msg("lasting")
		w.want("Postgres is unavailable")
		w.answerWith(nil)
		w.want("Postgres is available again")
		brief.Succeeded(w.Logger, "brief")
		lasting.Failed(w.Warn(), "lasting").Err(errShutdown).Msg("lasting")
		w.want("lasting")
	})
}
