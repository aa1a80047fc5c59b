package postgres_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// A ping also passes through a pooler.
func TestPingReachesServer(t *testing.T) {
	t.Parallel()
	for name, pool := range pools(t, nil) {
		if err := pool.Ping(t.Context()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A snapshot can only be imported before the first query, so Begin must not execute one.
func TestBeginAllowsImportOfSnapshot(t *testing.T) {
	t.Parallel()
	for name, pool := range pools(t, nil) {
		ctx := t.Context()
		err := pgx.BeginFunc(ctx, pool, func(exporter pgx.Tx) error {
			snapshot, err := postgres.Get[string](ctx, exporter, "export", `SELECT pg_export_snapshot()`)
			if err != nil {
				return err
			}
			return pgx.BeginFunc(postgres.WithoutSnapshot(ctx), pool, func(tx pgx.Tx) error {
				return postgres.Exec(ctx, tx, "import",
					`SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '`+snapshot+`'`)
			})
		})
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Statements that run one after another need one connection, however often they run.
func TestPoolInUseClosesSpareConnection(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	server, err := postgres.New(postgres.Options{URL: database.New(t).URL})
	if err != nil {
		t.Fatal(err)
	}
	pool, err := server.Pool(ctx, postgres.PoolOptions{Size: 2, SpareTime: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Close()
	const backend = `SELECT pg_backend_pid()`
	var first, second int
	err = pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		return errors.Join(tx.QueryRow(ctx, backend).Scan(&first), pool.QueryRow(ctx, backend).Scan(&second))
	})
	if err != nil {
		t.Fatal(err)
	}
	await.For(t, "the pool to close one of its two connections", func() bool {
		open, err := postgres.Get[int](ctx, pool, "count",
			`SELECT count(*) FROM pg_stat_activity WHERE pid IN ($1, $2)`, first, second)
		if err != nil {
			t.Fatal(err)
		}
		return open < 2
	})
}

func TestSpareTimeYieldsToTheURL(t *testing.T) {
	t.Parallel()
	url, between := database.New(t).URL, "?"
	if strings.Contains(url, "?") {
		between = "&"
	}
	for parameter, want := range map[string][2]time.Duration{
		"pool_max_conn_idle_time=7s":  {7 * time.Second, time.Minute},
		"pool_health_check_period=7s": {30 * time.Minute, 7 * time.Second},
	} {
		server, err := postgres.New(postgres.Options{URL: url + between + parameter})
		if err != nil {
			t.Fatal(err)
		}
		pool, err := server.Pool(t.Context(), postgres.PoolOptions{Size: 1, SpareTime: time.Second})
		if err != nil {
			t.Fatal(err)
		}
		if got := [2]time.Duration{pool.Config().MaxConnIdleTime, pool.Config().HealthCheckPeriod}; got != want {
			t.Errorf("%s: idle time and period are %v, want %v", parameter, got, want)
		}
		pool.Close()
	}
}

func TestParseIgnoresParametersOfOtherLibraries(t *testing.T) {
	t.Parallel()
	d := database.New(t)
	between := "?"
	if strings.Contains(d.URL, "?") {
		between = "&"
	}
	url := d.URL + between +
		"keepalives=1&keepalives_idle=30&gssencmode=disable&channel_binding=prefer&schema=public" +
		"&connection_limit=1&pgbouncer=true&pool=5&encoding=utf8&prepared_statements=false&ssl=false" +
		"&serverVersion=15&charset=utf8&currentSchema=app&conn_max_age=60"
	server, err := postgres.New(postgres.Options{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	pool, err := server.Pool(t.Context(), postgres.PoolOptions{Size: 1})
	if err != nil {
		t.Fatal(err)
	}
	pool.Close()
	replication, err := postgres.Connect(t.Context(), server.Replication())
	if err != nil {
		t.Fatal(err)
	}
	replication.Close(t.Context())
	config, err := postgres.Parse("postgres://h/?ssl=true")
	if err != nil || config.ConnConfig.TLSConfig == nil || len(config.ConnConfig.Fallbacks) > 0 {
		t.Errorf("with ssl=true it may be connected without, %v", err)
	}
	for _, bad := range []string{
		"postgres://h:port/", "jdbc:postgresql://h/db", "postgresql+psycopg2://h/db",
		"postgres://h/db?sslmode=no-verify",
	} {
		if _, err := postgres.Parse(bad); !errors.Is(err, postgres.ErrURL) {
			t.Errorf("%s is accepted, %v", bad, err)
		}
	}
}
