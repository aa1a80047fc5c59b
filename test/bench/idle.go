package main

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
)

const everyPart = `outbox: { columns: { tenant: tenant } }
destinations_table: { enabled: true }
portal: { listen: "127.0.0.1:0", secret: the-secret-of-the-portal-of-the-bench }
inbox:
  listen: "127.0.0.1:0"
  partners: [ { name: hub, preset: github, secrets: [ x ] } ]
  processing: { handler: { url: %q, secrets: [ %s ], allow_private_networks: true } }
`

// idle counts the statements of relays that have nothing to do. It has its own server, because pg_stat_statements
// distorts other figures. The counts leave out the pings of the connection pools, which are not parsed as statements.
func (b *bench) idle(ctx context.Context) (err error) {
	own, err := b.onOwnServer(ctx, map[string]string{"shared_preload_libraries": "pg_stat_statements"})
	if err != nil {
		return err
	}
	defer own.server.Stop()
	r := newReceiver()
	defer r.Close()
	config := r.destination("") + "admin: { listen: \"\" }\n"
	cases := []struct {
		name, config string
		standby      bool
		goal, calls  int
		millis       float64
	}{
		{name: "default config", config: config, goal: 30},
		{name: "dynamic destinations, portal, inbox", config: config + fmt.Sprintf(everyPart, r.URL, secret), goal: 60},
		{name: "default config, leader and standby", config: config, standby: true, goal: 60},
	}
	var measuring errgroup.Group
	for i := range cases {
		c := &cases[i]
		measuring.Go(func() (err error) {
			s, err := own.start(ctx, fmt.Sprintf("idle_%d", i), c.config)
			if err != nil {
				return err
			}
			defer func() { err = firstError(err, s.stop(ctx)) }()
			if c.standby {
				standby := *s
				if err := standby.launch(c.config); err != nil {
					return err
				}
				defer func() { err = firstError(err, standby.end()) }()
			}
			c.calls, c.millis, err = s.idleMinute(ctx)
			return err
		})
	}
	if err := measuring.Wait(); err != nil {
		return err
	}
	fmt.Printf("\nan idle minute\n  %-38s %10s %6s %22s\n", "", "statements", "goal", "execution without waits")
	for _, c := range cases {
		fmt.Printf("  %-38s %10d %6d %19.1f ms\n", c.name, c.calls, c.goal, c.millis)
	}
	return nil
}

// idleMinute waits until the jobs of the start are over, and returns the statements of the next minute.
func (s *subject) idleMinute(ctx context.Context) (calls int, millis float64, err error) {
	if _, err := s.conn.Exec(ctx, `CREATE EXTENSION IF NOT EXISTS pg_stat_statements`); err != nil {
		return 0, 0, err
	}
	time.Sleep(70 * time.Second)
	const database = `(SELECT oid FROM pg_database WHERE datname = current_database())`
	if _, err := s.conn.Exec(ctx, `SELECT pg_stat_statements_reset(0, `+database+`, 0)`); err != nil {
		return 0, 0, err
	}
	time.Sleep(time.Minute)
	err = s.conn.QueryRow(ctx, `SELECT sum(calls)::integer, sum(total_exec_time) FILTER (WHERE query NOT LIKE '%pg_sleep%')
		FROM pg_stat_statements WHERE dbid = `+database+` AND query NOT LIKE '%pg_stat_statements%'`).Scan(&calls, &millis)
	return calls, millis, err
}
