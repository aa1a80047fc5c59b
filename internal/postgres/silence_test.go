package postgres_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// Words that make a connection fall silent: before the message that has them, or after it.
const (
	silentBefore = "silent before"
	silentAfter  = "silent after"
)

func silence(message []byte) action {
	switch {
	case bytes.Contains(message, []byte(silentBefore)):
		return fallsSilent
	case bytes.Contains(message, []byte(silentAfter)):
		return passesLast
	}
	return passes
}

func poolOf(t *testing.T, url string) *postgres.Pool {
	t.Helper()
	server, err := postgres.New(postgres.Options{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	pool, err := server.Pool(t.Context(), postgres.PoolOptions{Size: 3})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	return pool
}

func TestSilentConnectionIsGivenUpWithItsLocks(t *testing.T) {
	t.Parallel()
	for name, statement := range map[string]func(context.Context, pgx.Tx) error{
		"request": func(ctx context.Context, tx pgx.Tx) error {
			return postgres.Exec(ctx, tx, "", `SELECT $1::text`, silentBefore)
		},
		"answer after a while": func(ctx context.Context, tx pgx.Tx) error {
			return postgres.Exec(ctx, tx, "", `SELECT pg_sleep(2) -- `+silentAfter)
		},
		"COPY": func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.CopyFrom(ctx, pgx.Identifier{"notes"}, []string{"note"}, pgx.CopyFromRows([][]any{{silentBefore}}))
			return err
		},
	} {
		for _, route := range []string{"direct", "pooled"} {
			t.Run(name+"/"+route, func(t *testing.T) {
				t.Parallel()
				ctx, d := t.Context(), database.New(t)
				d.Exec(t, `CREATE TABLE notes (note text)`)
				url := d.URL
				if route == "pooled" {
					url = d.Pooled(t)
				}
				pool := poolOf(t, proxy(t, url, silence))
				err := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
					return errors.Join(postgres.Exec(ctx, tx, "lock", `LOCK TABLE notes`), statement(ctx, tx))
				})
				if !errors.Is(err, postgres.ErrSilent) || !postgres.IsInterrupted(err) {
					t.Errorf("the statement ends with %v, want a lost connection", err)
				}
				if _, err := pool.Exec(ctx, `SET LOCAL lock_timeout = '10s'; INSERT INTO notes VALUES ('next')`); err != nil {
					t.Errorf("the next statement fails: %v", err)
				}
			})
		}
	}
}

// Outside a transaction, a pooler's client has no backend that a second connection could look at.
func TestOpeningBehindPoolerEndsDespiteSilence(t *testing.T) {
	t.Parallel()
	for silentAt := range int32(4) {
		t.Run(fmt.Sprint("message ", silentAt), func(t *testing.T) {
			t.Parallel()
			var messages atomic.Int32
			url := proxy(t, database.New(t).Pooled(t), func([]byte) action {
				if messages.Add(1) == silentAt+1 {
					return passesLast
				}
				return passes
			})
			server, err := postgres.New(postgres.Options{URL: url + "&connect_timeout=2"})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 45*time.Second)
			defer cancel()
			if pool, err := server.Pool(ctx, postgres.PoolOptions{}); err == nil {
				pool.Close()
			}
			if ctx.Err() != nil {
				t.Error("opening the pool waited until the test gave up")
			}
		})
	}
}

// A server that shuts down waits for the relay's replication connection, which can wait for such a statement.
func TestSilentConnectionIsGivenUpWhileTheServerShutsDown(t *testing.T) {
	t.Parallel()
	d := database.OnOwnServer(t, nil)
	// This backend keeps the server from exiting until the test's clean-up stops it.
	d.Connect(t).PgConn().Exec(context.Background(), `SELECT pg_sleep(3600)`)
	pool := poolOf(t, proxy(t, d.URL, silence))
	tx, err := pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(t.Context())
	// After SIGTERM, the server refuses new connections, and waits for the open ones.
	d.Exec(t, `COPY (SELECT) TO PROGRAM 'cat >/dev/null; kill -TERM $(head -n 1 postmaster.pid)'`)
	ctx, cancel := context.WithTimeout(t.Context(), 45*time.Second) // less than blindLimit
	defer cancel()
	if _, err := tx.Exec(ctx, `SELECT 1 -- `+silentBefore); !errors.Is(err, postgres.ErrSilent) {
		t.Errorf("the statement ends with %v, want %v", err, postgres.ErrSilent)
	}
}

func TestSlowStatementMayFinish(t *testing.T) {
	t.Parallel()
	d := database.New(t)
	d.Exec(t, strings.ReplaceAll(`CREATE ROLE {db}_one LOGIN PASSWORD 'x' CONNECTION LIMIT 1;
		CREATE ROLE {db}_group; CREATE ROLE {db}_member LOGIN PASSWORD 'x' IN ROLE {db}_group;
		ALTER ROLE {db}_member SET role = {db}_group`, "{db}", d.Name))
	as := func(role string) string {
		u, _ := url.Parse(d.URL)
		u.User = url.UserPassword(d.Name+role, "x")
		return u.String()
	}
	for name, url := range map[string]string{
		"direct": d.URL, "pooled": d.Pooled(t), "no second connection": as("_one"), "with another role": as("_member"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if _, err := poolOf(t, url).Exec(t.Context(), `SELECT pg_sleep(3)`); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestWorkEndsWithItsLock(t *testing.T) {
	t.Parallel()
	d := database.New(t)
	err := poolOf(t, d.URL).WhileLocked(t.Context(), 42, func(ctx context.Context) error {
		d.Exec(t, `SELECT pg_terminate_backend(pid) FROM pg_locks JOIN pg_database d ON d.oid = database
			WHERE locktype = 'advisory' AND datname = current_database()`)
		<-ctx.Done()
		return ctx.Err()
	})
	if !postgres.IsInterrupted(err) {
		t.Errorf("the work ends with %v, want the lost connection", err)
	}
}

func TestWaitingLockLetsOthersPass(t *testing.T) {
	t.Parallel()
	ctx, d := t.Context(), database.New(t)
	d.Exec(t, `CREATE TABLE notes (note text)`)
	reader := d.Connect(t)
	if _, err := reader.Exec(ctx, `BEGIN; TABLE notes`); err != nil {
		t.Fatal(err)
	}
	pool, locked := poolOf(t, d.URL), make(chan error)
	go func() {
		_, err := pool.Exec(ctx, postgres.LockSQL(`SELECT 'notes'::regclass`, "ACCESS EXCLUSIVE"))
		locked <- err
	}()
	await.For(t, "the lock to wait", func() bool {
		return database.One[bool](t, d, `SELECT count(*) > 0 FROM pg_stat_activity
			WHERE datname = current_database() AND wait_event IN ('relation', 'PgSleep')`)
	})
	d.Exec(t, `SET lock_timeout = '10s'; INSERT INTO notes VALUES ('passes')`)
	reader.Close(ctx)
	if err := <-locked; err != nil {
		t.Error(err)
	}
}
