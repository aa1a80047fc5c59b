package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/hurry"
)

func TestMain(m *testing.M) {
	hurry.Up()
	os.Exit(database.Run(m))
}

// pools are one that is connected directly and one through a pooler.
func pools(t *testing.T, prepare func(*database.Database)) map[string]*postgres.Pool {
	t.Helper()
	all := make(map[string]*postgres.Pool)
	for name, pooled := range map[string]bool{"direct": false, "pooled": true} {
		d := database.New(t)
		if prepare != nil {
			prepare(d)
		}
		url := d.URL
		if pooled {
			url = d.Pooled(t)
		}
		server, err := postgres.New(postgres.Options{URL: url, ReplicationURL: d.URL})
		if err != nil {
			t.Fatal(err)
		}
		pool, err := server.Pool(t.Context(), postgres.PoolOptions{Size: 3})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(pool.Close)
		if pool.Pooled() != pooled {
			t.Fatalf("%s: Pooled() = %t", name, pool.Pooled())
		}
		all[name] = pool
	}
	return all
}

func hostile(t *testing.T) func(*database.Database) {
	return func(d *database.Database) {
		for _, setting := range []string{
			"default_transaction_read_only = on", "synchronous_commit = off", "statement_timeout = '200ms'",
			"timezone = 'Asia/Kolkata'", "datestyle = 'German'",
		} {
			d.Exec(t, "ALTER DATABASE "+d.Name+" SET "+setting)
		}
	}
}

// TestEveryStatementHasTheSettings, whichever way it is made.
func TestEveryStatementHasTheSettings(t *testing.T) {
	t.Parallel()
	const settings = `SELECT concat_ws(' ', current_setting('transaction_read_only'),
		current_setting('synchronous_commit'), current_setting('statement_timeout'), current_setting('timezone'),
		current_setting('datestyle'))`
	const want = "off on 0 Asia/Kolkata ISO, MDY"
	for name, pool := range pools(t, hostile(t)) {
		ctx := t.Context()
		got := make(map[string]string)
		var text string
		if err := pool.QueryRow(ctx, settings).Scan(&text); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		got["QueryRow"] = text
		rows, err := pool.Query(ctx, settings)
		if err != nil {
			t.Fatal(err)
		}
		if text, err = pgx.CollectExactlyOneRow(rows, pgx.RowTo[string]); err != nil {
			t.Fatal(err)
		}
		got["Query"] = text
		tx, err := pool.Begin(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(tx.QueryRow(ctx, settings).Scan(&text), tx.Commit(ctx)); err != nil {
			t.Fatal(err)
		}
		got["Begin"] = text
		if _, err := pool.Exec(ctx, `CREATE TABLE of_exec AS `+settings+` AS text`); err != nil {
			t.Fatal(err)
		}
		if err := pool.QueryRow(ctx, `SELECT string_agg(DISTINCT text, ', ') FROM of_exec`).Scan(&text); err != nil {
			t.Fatal(err)
		}
		got["Exec"] = text
		for way, text := range got {
			if text != want {
				t.Errorf("%s, %s: %q, want %q", name, way, text, want)
			}
		}
	}
}

// TestStrongerSettingStays: a commit that waits for more than the disk goes on doing so.
func TestStrongerSettingStays(t *testing.T) {
	t.Parallel()
	for _, value := range []string{"remote_apply", "remote_write", "local", "on"} {
		for name, pool := range pools(t, func(d *database.Database) {
			d.Exec(t, "ALTER DATABASE "+d.Name+
				" SET synchronous_commit = "+value)
		}) {
			var got string
			if err := pool.QueryRow(t.Context(), `SHOW synchronous_commit`).Scan(&got); err != nil || got != value {
				t.Errorf("%s: %s has become %s: %v", name, value, got, err)
			}
		}
	}
}

// TestRowsEndTheirTransaction: what a statement that returns rows has written is committed,
// nothing stays open, and an error rolls back.
func TestRowsEndTheirTransaction(t *testing.T) {
	t.Parallel()
	for name, pool := range pools(t, func(d *database.Database) {
		d.Exec(t, `CREATE TABLE numbers (n int PRIMARY KEY DEFERRABLE INITIALLY DEFERRED)`)
	}) {
		ctx := t.Context()
		var n int
		if err := pool.QueryRow(ctx, `INSERT INTO numbers VALUES (1) RETURNING n`).Scan(&n); err != nil || n != 1 {
			t.Fatalf("%s: %d, %v", name, n, err)
		}
		if err := pool.QueryRow(ctx, `SELECT n FROM numbers WHERE n = 7`).Scan(&n); !errors.Is(err, pgx.ErrNoRows) {
			t.Errorf("%s: no row returns %v", name, err)
		}
		// A constraint that is looked at when the transaction ends: then nothing was written.
		rows, err := pool.Query(ctx, `INSERT INTO numbers VALUES (1), (2) RETURNING n`)
		if err == nil {
			_, err = pgx.CollectRows(rows, pgx.RowTo[int])
		}
		var pg *pgconn.PgError
		if !errors.As(err, &pg) || pg.Code != pgerrcode.UniqueViolation {
			t.Errorf("%s: the error of the commit is lost: %v", name, err)
		}
		if err := pool.QueryRow(ctx, `SELECT count(*) FROM numbers`).Scan(&n); err != nil || n != 1 {
			t.Errorf("%s: %d rows, want 1: %v", name, n, err)
		}
		for range 10 { // more than there are connections
			rows, err := pool.Query(ctx, `SELECT * FROM nowhere`)
			if err == nil {
				rows.Close()
				err = rows.Err()
			}
			if err == nil {
				t.Errorf("%s: a table that isn't there has rows", name)
			}
		}
		if err := pool.QueryRow(ctx, `SELECT count(*) FROM numbers`).Scan(&n); err != nil {
			t.Errorf("%s: after errors: %v", name, err)
		}
	}
}

func TestLockIsExclusiveUntilUnlocked(t *testing.T) {
	t.Parallel()
	for name, pool := range pools(t, nil) {
		ctx := t.Context()
		nothing := func(context.Context) error { return nil }
		err := pool.WhileLocked(ctx, 42, func(ctx context.Context) error {
			if err := pool.IfUnlocked(ctx, 42, nothing); !errors.Is(err, postgres.ErrLocked) {
				t.Errorf("%s: another session holds the lock too: %v", name, err)
			}
			waiting, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
			defer cancel()
			if pool.WhileLocked(waiting, 42, nothing) == nil {
				t.Errorf("%s: another session holds the lock too", name)
			}
			return nil
		})
		if err := errors.Join(err, pool.WhileLocked(ctx, 42, nothing)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestReplicationRejectsPooler(t *testing.T) {
	t.Parallel()
	d := database.New(t)
	server, err := postgres.New(postgres.Options{URL: d.URL, ReplicationURL: d.Pooled(t)})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := postgres.Connect(t.Context(), server.Replication()); err == nil {
		t.Error("a replication connection through a pooler")
	}
	if server, err = postgres.New(postgres.Options{URL: d.URL + "&pool_max_conns=7"}); err != nil {
		t.Fatal(err)
	}
	conn, err := postgres.Connect(t.Context(), server.Replication())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.Background())
	if server.MaxConnections() != 7 {
		t.Errorf("pool_max_conns counts as %d", server.MaxConnections())
	}
	if _, err := postgres.New(postgres.Options{URL: "postgres://u:secret@%zz/"}); err == nil ||
		strings.Contains(err.Error(), "secret") {
		t.Errorf("a string that can't be read: %v", err)
	}
}

func TestIdleSessionOfPoolerIsReplaced(t *testing.T) {
	t.Parallel()
	d := database.New(t)
	const idle = 20 * time.Millisecond
	d.Exec(t, `ALTER DATABASE `+d.Name+` SET idle_session_timeout = '20ms'`)
	server, err := postgres.New(postgres.Options{URL: d.Pooled(t), ReplicationURL: d.URL})
	if err != nil {
		t.Fatal(err)
	}
	pool, err := server.Pool(t.Context(), postgres.PoolOptions{Size: 3})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	for i := range 40 {
		if _, err := pool.Exec(t.Context(), `SELECT 1`); err != nil {
			t.Fatalf("transaction %d: %v", i, err)
		}
		time.Sleep(idle - 3*time.Millisecond + time.Duration(i)*100*time.Microsecond) // the server's own clock ends them
	}
}

func TestFailedConnectionHasOneCause(t *testing.T) {
	t.Parallel()
	server, err := pgconn.ParseConfig(database.New(t).URL)
	if err != nil {
		t.Fatal(err)
	}
	at := fmt.Sprintf("host=127.0.0.1 user=%s password='%s' port=%d ", server.User, server.Password, server.Port)
	for settings, want := range map[string]string{
		"sslmode=prefer dbname=shpo":  `server error: FATAL: database "shpo" does not exist (SQLSTATE 3D000)`,
		"sslmode=require dbname=shpo": "tls error: server refused TLS connection",
		"sslmode=prefer port=1":       "dial error: dial tcp 127.0.0.1:1: connect: connection refused",
	} {
		_, err := pgconn.Connect(t.Context(), at+settings)
		if _, got, _ := strings.Cut(hint.Text(err), "(127.0.0.1): "); got != want {
			t.Errorf("%s: the cause is %q, want %q", settings, got, want)
		}
	}
}
