package idempotency_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/store/idempotency"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/migrated"
)

func TestMain(m *testing.M) { os.Exit(database.Run(m)) }

var request = idempotency.Request{Owner: "hush-owner", Key: "hush-key", Content: "hush-content"}

type fixture struct {
	*database.Database
	keys idempotency.Store
	t    *testing.T
}

func setup(t *testing.T) fixture {
	t.Parallel()
	db := migrated.New(t)
	return fixture{db, idempotency.Store{DB: db.Pool(t), Schema: "cdc_relay"}, t}
}

// want sends a request whose action would return answer.
func (f fixture) want(r idempotency.Request, answer, want string, wantErr error) {
	f.t.Helper()
	got, err := f.keys.Once(f.t.Context(), r, func(context.Context) ([]byte, error) { return []byte(answer), nil })
	if string(got.Answer) != want || !errors.Is(err, wantErr) || got.Unsaved != nil {
		f.t.Errorf("got %.20q, %v, %v; want %.20q, %v", got.Answer, err, got.Unsaved, want, wantErr)
	}
}

// during calls do while request is running.
func (f fixture) during(ctx context.Context, do func(context.Context) error) error {
	_, err := f.keys.Once(ctx, request, func(ctx context.Context) ([]byte, error) { return []byte("first"), do(ctx) })
	return err
}

func (f fixture) age(by time.Duration) {
	f.Exec(f.t, `UPDATE cdc_relay.idempotency_keys SET expires_at = expires_at - make_interval(secs => $1)`, by.Seconds())
}

func TestSuccessIsRememberedForADay(t *testing.T) {
	f := setup(t)
	f.want(request, "hush-answer", "hush-answer", nil)
	if !database.One[bool](t, f.Database, `SELECT position('hush' IN id || fingerprint || answer) = 0
		FROM cdc_relay.idempotency_keys`) {
		t.Error("the row has a readable value")
	}
	other := request
	other.Content = "other"
	f.want(other, "second", "", idempotency.ErrOtherRequest)
	other.Owner = "other"
	f.want(other, "its own", "its own", nil)

	f.age(24*time.Hour - time.Minute)
	f.want(request, "second", "hush-answer", nil)
	f.age(time.Minute)
	f.want(request, "second", "second", nil)
	if err := f.keys.DeleteExpired(t.Context()); err != nil {
		t.Fatal(err)
	}
	if left := database.One[int](t, f.Database, `SELECT count(*) FROM cdc_relay.idempotency_keys`); left != 1 {
		t.Errorf("%d keys are left, want only the one that was used again", left)
	}
}

func TestFailureFreesTheKey(t *testing.T) {
	f, failure := setup(t), errors.New("failed")
	if err := f.during(t.Context(), func(context.Context) error { return failure }); !errors.Is(err, failure) {
		t.Errorf("got %v, want the action's error", err)
	}
	f.want(request, "second", "second", nil)
}

func TestActionOutlastsItsClient(t *testing.T) {
	f := setup(t)
	client, leave := context.WithCancel(t.Context())
	err := f.during(client, func(ctx context.Context) error {
		leave()
		return ctx.Err()
	})
	if err != nil {
		t.Errorf("the action has ended with %v", err)
	}
	f.want(request, "second", "first", nil)
}

func TestRunningRequestKeepsItsKey(t *testing.T) {
	f := setup(t)
	err := f.during(t.Context(), func(context.Context) error {
		f.age(time.Hour)
		await.For(t, "a renewal of the lease", func() bool {
			return database.One[bool](t, f.Database, `SELECT expires_at > now() FROM cdc_relay.idempotency_keys`)
		})
		f.want(request, "second", "", idempotency.ErrRunning)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestRequestThatHasLostItsKeyLeavesTheNextAlone(t *testing.T) {
	f := setup(t)
	for _, outcome := range []error{nil, errors.New("failed")} {
		_ = f.during(t.Context(), func(context.Context) error { // It returns outcome.
			f.age(10 * time.Second)
			f.want(request, "second", "second", nil)
			return outcome
		})
		f.want(request, "third", "second", nil)
		f.age(idempotency.Retention)
	}
}

func TestRequestWithoutItsAnswerDoesNotActAgain(t *testing.T) {
	f, large := setup(t), strings.Repeat("x", idempotency.MaxAnswerBytes+1)
	f.want(request, large, large, nil)
	f.want(request, "second", "", idempotency.ErrAnswerGone)
}
