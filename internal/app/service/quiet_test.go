package service_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/app/install"
	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// TestG13IdleRelayRunsFewStatements waits for half a minute with half the statements of a minute, since the jobs of the
// start take a varying time. make real-time repeats it with the real intervals.
func TestG13IdleRelayRunsFewStatements(t *testing.T) {
	t.Parallel()
	server := database.OnOwnServer(t, map[string]string{"shared_preload_libraries": "pg_stat_statements"})
	server.Exec(t, `CREATE EXTENSION pg_stat_statements`)
	const everything = partner + `destinations_table: { enabled: true }
outbox: { columns: { tenant: tenant } }
portal: { listen: "127.0.0.1:0", secret: the-secret-of-the-portal-of-this-test }
`
	type count struct {
		at    time.Time
		calls int
	}
	cases := []struct {
		name, config         string
		processes, perMinute int

		database string
		counts   []count
		quiet    bool
	}{
		{name: "the default config", processes: 1, perMinute: 30},
		{name: "dynamic destinations, portal and inbox", config: everything, processes: 1, perMinute: 60},
		{name: "a leader and a standby", processes: 2, perMinute: 40},
	}
	for i, c := range cases {
		b := setupOn(t, database.On(t, server.URL), c.config)
		if _, err := install.Init(t.Context(), b.cfg, "", nil); err != nil {
			t.Fatal(err)
		}
		if c.config != "" {
			b.Exec(t, `CREATE FUNCTION apply(webhook_inbox) RETURNS text LANGUAGE sql RETURN 'APPLIED'`)
		}
		for range c.processes {
			b.run(t)
		}
		b.awaitLogged(t, `"message":"streaming"`, 1)
		b.awaitLogged(t, "standing by", c.processes-1)
		cases[i].database = b.Name
	}
	await.Poll(3*time.Minute, func() (allQuiet bool) {
		allQuiet = true
		for i := range cases {
			c := &cases[i]
			now := count{time.Now(), database.One[int](t, server, `SELECT sum(calls)::integer FROM pg_stat_statements
				WHERE dbid = (SELECT oid FROM pg_database WHERE datname = $1)`, c.database)}
			c.counts = append(c.counts, now)
			for ; now.at.Sub(c.counts[0].at) >= tempo.Scale(30*time.Second); c.counts = c.counts[1:] {
				c.quiet = c.quiet || now.calls-c.counts[0].calls <= c.perMinute/2
			}
			allQuiet = allQuiet && c.quiet
		}
		return allQuiet
	})
	for _, c := range cases {
		if calls := c.counts[len(c.counts)-1].calls - c.counts[0].calls; !c.quiet {
			t.Errorf("%s: %d statements in the last idle half minute, want at most %d", c.name, calls, c.perMinute/2)
		}
	}
}

// TestG13ChangesBySQLTakeEffect leaves the relay one way to learn of each change.
func TestG13ChangesBySQLTakeEffect(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for name, c := range map[string]struct {
		probeInterval  time.Duration
		role           string // replica suppresses the triggers
		maxConnections int
	}{
		"by notification":    {probeInterval: time.Hour, role: "origin"},
		"by the probe":       {probeInterval: 200 * time.Millisecond, role: "replica"},
		"without a listener": {probeInterval: time.Hour, role: "replica", maxConnections: 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, "")
			b.probeInterval, b.cfg.Database.MaxConnections = c.probeInterval, c.maxConnections
			if _, err := install.Init(t.Context(), b.cfg, "", nil); err != nil {
				t.Fatal(err)
			}
			b.Exec(t, `SET session_replication_role = `+c.role)
			b.run(t)
			b.insert(t)
			b.awaitCount(t, 1, `cdc_relay.deliveries`)

			b.Exec(t, `INSERT INTO cdc_relay.paused_destinations (name) VALUES ('main')`)
			b.awaitLogged(t, `"paused":true`, 1)
			b.insert(t)
			b.awaitCount(t, 1, `cdc_relay.dead_letters WHERE state = 'SCHEDULED'`)

			b.respondWith(http.StatusGone)
			b.Exec(t, `DELETE FROM cdc_relay.paused_destinations`)
			b.awaitCount(t, 1, `cdc_relay.dead_letters WHERE state = 'DEAD'`)

			b.respondWith(http.StatusNoContent)
			b.Exec(t, `UPDATE cdc_relay.dead_letters SET state = 'SCHEDULED', next_attempt_at = now() + interval '1 second'`)
			b.awaitCount(t, 1, `cdc_relay.dead_letters WHERE state = 'DELIVERED'`)

			b.Exec(t, `INSERT INTO cdc_relay.replays (id, source, from_lsn, until_lsn, rate, total)
				VALUES ('by-sql', 'table', '0/0', pg_current_wal_lsn(), 0, 2)`)
			b.awaitCount(t, 1, `cdc_relay.replays WHERE state = 'DONE' AND delivered > 0`)
		})
	}
}

func TestSettlingSendsNoNotification(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	if _, err := install.Init(t.Context(), b.cfg, "", nil); err != nil {
		t.Fatal(err)
	}
	listener := b.Connect(t)
	if _, err := listener.Exec(t.Context(), `LISTEN cdc_relay`); err != nil {
		t.Fatal(err)
	}
	b.respondWith(http.StatusGone)
	b.run(t)
	b.insert(t)
	b.awaitCount(t, 1, `cdc_relay.dead_letters`)
	b.Exec(t, `NOTIFY cdc_relay, 'the end'`)
	if n, err := listener.WaitForNotification(t.Context()); err != nil || n.Payload != "the end" {
		t.Errorf("got the notification %+v, want none from the relay: %v", n, err)
	}
}

func (b *fixture) respondWith(status int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.status = status
}

func (b *fixture) awaitCount(t *testing.T, want int, from string) {
	t.Helper()
	await.For(t, fmt.Sprint(want, " rows in ", from), func() bool {
		return database.One[int](t, b.Database, `SELECT count(*) FROM `+from) == want
	})
}

func (b *fixture) awaitLogged(t *testing.T, text string, times int) {
	t.Helper()
	await.For(t, text+" in the log", func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		return strings.Count(b.log.String(), text) >= times
	})
}
