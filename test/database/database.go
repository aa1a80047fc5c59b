// Package database gives each test its own database on a real Postgres, and a server that no other test uses
// meanwhile. The servers come from local binaries, or from Docker if there are none or CDC_RELAY_TEST_IMAGE names an
// image. With CDC_RELAY_TEST_DATABASE_URL, all tests share that server. Without a Postgres, tests fail.
package database

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Database is the database of one test.
type Database struct {
	URL  string
	Name string // The database and its slot share this name.
	Conn *pgx.Conn

	server *server // nil if the test has started the server itself
}

// MayPool reports whether Pooled works, which it doesn't on a server that the test has started itself.
func (d *Database) MayPool() bool { return d.server != nil }

// New creates a database on the test's server. It is dropped with its slots when the test ends.
func New(t testing.TB) *Database {
	t.Helper()
	s := serverOf(t)
	d := create(t, s.url, "")
	d.server = s
	return d
}

// Template is the content with which the databases of many tests begin.
type Template struct {
	// Prepare fills an empty database, once for each server. It must close its connections.
	Prepare func(url string) error
}

// New is like the function New, but copies the template.
func (from *Template) New(t testing.TB) *Database {
	t.Helper()
	s := serverOf(t)
	if s.templates[from] == "" {
		template := createKept(t, s.url, "")
		if s.isShared {
			stopAtExit(func() error { return template.drop(s.url) })
		}
		if err := from.Prepare(template.URL); err != nil {
			t.Fatalf("prepare a template database: %v", err)
		}
		s.templates[from] = template.Name
	}
	d := create(t, s.url, " TEMPLATE "+s.templates[from])
	d.server = s
	return d
}

// Encoded is like New, with an encoding other than UTF8.
func Encoded(t testing.TB, encoding string) *Database {
	t.Helper()
	return create(t, serverOf(t).url, " ENCODING '"+encoding+"' TEMPLATE template0 LC_COLLATE 'C' LC_CTYPE 'C'")
}

// On creates a database on a server that the test has started itself.
func On(t testing.TB, base string) *Database {
	t.Helper()
	return create(t, base, "")
}

func create(t testing.TB, base, options string) *Database {
	t.Helper()
	d := createKept(t, base, options)
	t.Cleanup(func() {
		if err := d.drop(base); err != nil {
			t.Logf("drop database %s: %v", d.Name, err)
		}
	})
	d.Conn = connect(t, d.URL)
	return d
}

// createKept creates a database that outlasts the test, and doesn't connect to it.
func createKept(t testing.TB, base, options string) *Database {
	t.Helper()
	name := fmt.Sprintf("t_%s_%x", clean(t.Name()), time.Now().UnixNano()&0xffffff)
	admin := connect(t, base)
	defer admin.Close(context.Background())
	if admin.PgConn().ParameterStatus("server_version") >= "15" {
		options += " STRATEGY FILE_COPY" // It takes half the time.
	}
	if _, err := admin.Exec(t.Context(), "CREATE DATABASE "+name+options); err != nil {
		t.Fatalf("create database: %v", err)
	}
	u, err := url.Parse(base)
	if err != nil {
		t.Fatalf("the test server's URL: %v", err)
	}
	u.Path = "/" + name
	return &Database{URL: u.String(), Name: name}
}

func clean(name string) string {
	name = strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
			return r
		}
		return '_'
	}, strings.ToLower(name))
	return name[:min(len(name), 40)]
}

func connect(t testing.TB, url string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(context.Background(), url)
	if err != nil {
		t.Fatalf("connect to Postgres: %v", err)
	}
	return conn
}

func (d *Database) drop(base string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if d.Conn != nil {
		d.Conn.Close(ctx)
	}
	admin, err := pgx.Connect(ctx, base)
	if err != nil {
		return err
	}
	defer admin.Close(ctx)
	// A walsender holds its slot until it notices that its client is gone.
	for _, statement := range []string{
		`SELECT pg_terminate_backend(active_pid, 10000) FROM pg_replication_slots WHERE database = '` + d.Name +
			`' AND active`,
		`SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE database = '` + d.Name + `'`,
		`DROP DATABASE IF EXISTS ` + d.Name + ` WITH (FORCE)`,
	} {
		_, failure := admin.Exec(ctx, statement)
		err = errors.Join(err, failure)
	}
	return err
}

// Reconnect replaces Conn after a restart of the server.
func (d *Database) Reconnect(t testing.TB) {
	t.Helper()
	d.Conn = connect(t, d.URL)
}

// Exec runs a statement, and fails the test on an error.
func (d *Database) Exec(t testing.TB, sql string, args ...any) {
	t.Helper()
	if _, err := d.Conn.Exec(t.Context(), sql, args...); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
}

// One returns the only value of a query's only row.
func One[T any](t testing.TB, d *Database, sql string, args ...any) T {
	t.Helper()
	var v T
	if err := d.Conn.QueryRow(t.Context(), sql, args...).Scan(&v); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
	return v
}

// Row returns a query's only row as a struct, with the columns in the order of its fields.
func Row[T any](t testing.TB, d *Database, sql string, args ...any) T {
	t.Helper()
	rows, err := d.Conn.Query(t.Context(), sql, args...)
	if err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
	v, err := pgx.CollectExactlyOneRow(rows, pgx.RowToStructByPos[T])
	if err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
	return v
}

// Pool opens a pool like that of the relay, which is closed when the test ends.
func (d *Database) Pool(t testing.TB) *postgres.Pool {
	t.Helper()
	server, err := postgres.New(postgres.Options{URL: d.URL})
	if err != nil {
		t.Fatal(err)
	}
	pool, err := server.Pool(t.Context(), postgres.PoolOptions{Size: 5})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	return pool
}

// Pooled returns the URL of the database through a PgBouncer in transaction mode.
func (d *Database) Pooled(t testing.TB) string {
	t.Helper()
	p, err := d.server.pooler()
	if err != nil {
		t.Fatal(err)
	}
	return p.url(d.URL)
}

// Connect opens another connection, which is closed when the test ends.
func (d *Database) Connect(t testing.TB) *pgx.Conn {
	t.Helper()
	conn := connect(t, d.URL)
	t.Cleanup(func() { conn.Close(context.Background()) })
	return conn
}
