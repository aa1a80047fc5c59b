// Package idempotency runs a request once for each key, and keeps its answer for the repetitions.
//
//	no row, or an expired one ─claim─► running ─success─► answered ─24 hours─► expired
//	                                      └─failure, or the lease ends─► no row, or an expired one
//
// A running request holds a lease, not a lock. A session's lock doesn't pass a pooler, and a transaction's lock would
// keep one connection while the action waits for another.
//
// A Store is safe for concurrent use.
package idempotency

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

const (
	// Retention is how long a success is remembered.
	Retention = 24 * time.Hour
	// MaxAnswerBytes limits a stored answer. Of a larger one, only the fact of the success is stored.
	MaxAnswerBytes = 1 << 20

	// lease is how long the key of a crashed process stays claimed.
	lease      = 10 * time.Second
	renewEvery = lease / 5
)

// The reasons why Once has neither run a request nor returned its answer.
var (
	ErrRunning      = errors.New("the first request with this Idempotency-Key is still running")
	ErrOtherRequest = errors.New("this Idempotency-Key was used for another request")
	ErrAnswerGone   = errors.New("this request has succeeded before, and its answer is no longer stored")
)

// Store is the table of keys in a schema.
type Store struct {
	DB     postgres.Executor
	Schema string
}

// Result is the answer to a request that has succeeded, now or earlier.
type Result struct {
	Answer   []byte
	IsRepeat bool
	// Unsaved is set if the request has succeeded, but the success isn't stored. A repetition would then run again.
	Unsaved error
}

// Once runs act, unless the request's key is in use. A failure of act frees the key.
//
// The context of act doesn't end with ctx. Otherwise a client that times out could cancel an action between its commit
// and its answer, and the client's retry would act again.
func (s Store) Once(ctx context.Context, r Request, act func(context.Context) ([]byte, error)) (Result, error) {
	ctx = context.WithoutCancel(ctx)
	k, run := r.derive(), rand.Text()
	isClaimed, err := s.claim(ctx, k, run)
	if err != nil {
		return Result{}, err
	}
	if !isClaimed {
		answer, err := s.earlierAnswer(ctx, k)
		return Result{Answer: answer, IsRepeat: true}, err
	}
	answer, err := s.withLease(ctx, k, run, act)
	if err != nil {
		_ = s.exec(ctx, "free an idempotency key", deleteRun, k.id, run) // The lease ends anyway.
		return Result{}, err
	}
	var sealed []byte
	if len(answer) <= MaxAnswerBytes {
		sealed = k.seal(answer)
	}
	unsaved := s.exec(ctx, "save the answer of an idempotency key", saveAnswer, k.id, run, Retention.Seconds(), sealed)
	return Result{Answer: answer, Unsaved: unsaved}, nil
}

const (
	claimKey = `INSERT INTO {schema}.idempotency_keys AS k (id, fingerprint, run, expires_at)
		VALUES ($1, $2, $3, now() + make_interval(secs => $4)) ON CONFLICT (id) DO UPDATE
		SET fingerprint = excluded.fingerprint, run = excluded.run, expires_at = excluded.expires_at, answer = NULL
		WHERE k.expires_at <= now()`
	renewLease = `UPDATE {schema}.idempotency_keys SET expires_at = now() + make_interval(secs => $3)
		WHERE id = $1 AND run = $2`
	saveAnswer = `UPDATE {schema}.idempotency_keys SET run = NULL, expires_at = now() + make_interval(secs => $3),
		answer = $4 WHERE id = $1 AND run = $2`
	deleteRun = `DELETE FROM {schema}.idempotency_keys WHERE id = $1 AND run = $2`
)

func (s Store) exec(ctx context.Context, operation, statement string, args ...any) error {
	return postgres.Exec(ctx, s.DB, operation, postgres.Expand(s.Schema, statement), args...)
}

func (s Store) claim(ctx context.Context, k derived, run string) (bool, error) {
	tag, err := s.DB.Exec(ctx, postgres.Expand(s.Schema, claimKey), k.id, k.fingerprint, run, lease.Seconds())
	return tag.RowsAffected() == 1, postgres.Failed("claim an idempotency key", err)
}

// withLease renews the lease of a run until act returns.
func (s Store) withLease(
	ctx context.Context, k derived, run string, act func(context.Context) ([]byte, error),
) ([]byte, error) {
	var renewing sync.WaitGroup
	defer renewing.Wait()
	acting, stop := context.WithCancel(ctx)
	defer stop()
	renewing.Go(func() {
		for backoff.Sleep(acting, renewEvery) == nil {
			_ = s.exec(ctx, "renew an idempotency key", renewLease, k.id, run, lease.Seconds()) // The next one may succeed.
		}
	})
	return act(ctx)
}

func (s Store) earlierAnswer(ctx context.Context, k derived) ([]byte, error) {
	var fingerprint, sealed []byte
	var isRunning bool
	err := s.DB.QueryRow(ctx, postgres.Expand(s.Schema, `SELECT fingerprint, run IS NOT NULL, answer
		FROM {schema}.idempotency_keys WHERE id = $1`), k.id).Scan(&fingerprint, &isRunning, &sealed)
	switch {
	case errors.Is(err, pgx.ErrNoRows): // The first request has failed since the claim. A retry gets the key.
		return nil, ErrRunning
	case err != nil:
		return nil, postgres.Failed("read an idempotency key", err)
	case !bytes.Equal(fingerprint, k.fingerprint):
		return nil, ErrOtherRequest
	case isRunning:
		return nil, ErrRunning
	case sealed == nil:
		return nil, ErrAnswerGone
	}
	return k.open(sealed)
}

// DeleteExpired deletes the keys that Once no longer honours.
func (s Store) DeleteExpired(ctx context.Context) error {
	return s.exec(ctx, "delete expired idempotency keys",
		`DELETE FROM {schema}.idempotency_keys WHERE expires_at <= now()`)
}

// EraseAnswers removes all answers, since only a request's sender could decrypt one to see what it quotes. The keys
// stay, so no request acts twice.
func (s Store) EraseAnswers(ctx context.Context) error {
	return s.exec(ctx, "erase the answers of idempotency keys",
		`UPDATE {schema}.idempotency_keys SET answer = NULL WHERE answer IS NOT NULL`)
}
