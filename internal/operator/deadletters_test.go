package operator_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/replay"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
	"github.com/cdc-relay/cdc-relay/test/database/operated"
)

func TestHistoryFindsLetterReplaysByDestination(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	ops := operated.New(t, i)
	i.Dead(t, "one", "DEAD", 1)
	i.Dead(t, "two", "DEAD", 1)
	for _, f := range []deadletter.Filter{{IDs: []int64{1}}, {Destination: "tw*"}, {}} {
		if _, err := ops.Letters.Retry(t.Context(), "ada", f, operator.Pace{}); err != nil {
			t.Fatal(err)
		}
	}
	for name, want := range map[string][]string{"one": {"id-3", "id-1"}, "two": {"id-3", "id-2"}} {
		jobs, err := ops.Replays.History(t.Context(), operator.ReplayFilter{Destinations: []string{name}}, 10)
		var got []string
		for _, job := range jobs {
			got = append(got, job.ID)
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("the replays to %s are %v, %v; want %v", name, got, err, want)
		}
	}
}

// Dead letters are scheduled before parked events, so an interrupt after the first batch leaves the parked one.
func TestInterruptedLetterReplayHasNotFailed(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	ops := operated.New(t, i)
	i.Dead(t, "one", "DEAD", 1)
	i.Dead(t, "two", "DEAD", 1)
	i.Dead(t, "two", "SCHEDULED", 1)
	for name, want := range map[string]replay.State{"one": replay.Running, "two": replay.Cancelled} {
		ctx, cancel := context.WithCancel(t.Context())
		pace := operator.Pace{Wait: true, Progress: func(operator.RetryProgress) { cancel() }}
		f := deadletter.Filter{Destination: name, States: []deadletter.State{deadletter.Dead, deadletter.Scheduled}}
		r, err := ops.Letters.Retry(ctx, "ada", f, pace)
		if !errors.Is(err, context.Canceled) {
			t.Errorf("%s: the interrupt returned %v", name, err)
		}
		if job, err := ops.Replays.Get(t.Context(), r.ID); err != nil || job.State != want {
			t.Errorf("%s: the replay is %s, %v; want %s", name, job.State, err, want)
		}
	}
}

func TestFinishedRetryKeepsItsResult(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*operator.Service, *installed.Installed) error{
		"retry": func(ops *operator.Service, _ *installed.Installed) error {
			_, err := ops.Letters.Retry(t.Context(), "ada", deadletter.Filter{}, operator.Pace{})
			return err
		},
		"discard": func(ops *operator.Service, _ *installed.Installed) error {
			_, err := ops.Letters.Discard(t.Context(), "ada", deadletter.Filter{})
			return err
		},
		"expiry": func(_ *operator.Service, i *installed.Installed) error {
			_, err := deadletter.Expiry{Schema: installed.Schema}.Delete(t.Context(), i.Pool, 10)
			i.Exec(t, `DELETE FROM cdc_relay.dead_letters WHERE state = 'DELIVERED'`)
			return err
		},
	} {
		i := installed.New(t)
		ops := operated.New(t, i)
		i.Dead(t, "one", "DEAD", 3)
		first, err := ops.Letters.Retry(t.Context(), "ada", deadletter.Filter{}, operator.Pace{})
		if err == nil {
			err = deadletter.KeepResults(t.Context(), i.Pool, installed.Schema) // too early: all are parked
		}
		if err != nil {
			t.Fatal(err)
		}
		i.Exec(t, `UPDATE cdc_relay.dead_letters SET state = CASE id WHEN 1 THEN 'DELIVERED' ELSE 'DEAD' END,
			next_attempt_at = NULL`)
		if err := change(ops, i); err != nil {
			t.Fatal(err)
		}
		job, err := ops.Replays.Get(t.Context(), first.ID)
		if err != nil || job.Total != 3 || job.Delivered != 1 || job.Dead != 2 || job.Reason != "" {
			t.Errorf("after a later %s, the retry is %+v, %v; want 1 delivered and 2 dead", name, job, err)
		}
	}
}
