package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/cdc-relay/cdc-relay/internal/lib/freeport"
)

// profile drains a backlog, saves the relay's pprof profiles, and prints each Postgres process's time per event.
func (b *bench) profile(ctx context.Context) (err error) {
	r := newReceiver()
	defer r.Close()
	admin, err := freeport.Address()
	if err != nil {
		return err
	}
	config := r.destination("") + fmt.Sprintf("admin: { listen: %q, token: %q }\n", admin, profileToken)
	s, err := b.start(ctx, "profile", config)
	if err != nil {
		return err
	}
	defer func() { err = firstError(err, s.stop(ctx)) }()
	if err := s.end(); err != nil {
		return err
	}
	if err := backlog(ctx, s.url, b.events); err != nil {
		return err
	}
	end, err := s.flushed(ctx)
	if err != nil {
		return err
	}
	before, err := b.postgresProcesses()
	if err != nil {
		return err
	}
	if err := s.launch(config); err != nil {
		return err
	}
	if err := reach(r, 1); err != nil {
		return err
	}
	takers, profiling := errgroup.WithContext(ctx)
	seconds := max(2, b.events/15_000) // it drains for longer
	for name, path := range map[string]string{"cpu": "profile?seconds=" +
		strconv.Itoa(seconds), "allocs": "allocs?seconds=" + strconv.Itoa(seconds)} {
		takers.Go(func() error {
			return saveProfile(profiling, "http://"+admin+"/debug/pprof/"+path, filepath.Join(b.profiles, name+".pprof"))
		})
	}
	if err := takers.Wait(); err != nil {
		return err
	}
	if err := reach(r, b.events); err != nil {
		return err
	}
	if err := s.confirmed(ctx, end); err != nil {
		return err
	}
	first, last := r.span()
	fmt.Printf(
		"drained %d events, %.0f a second; cpu.pprof and allocs.pprof are in %s\n", b.events,
		float64(b.events)/last.Sub(first).Seconds(), b.profiles,
	)
	after, err := b.postgresProcesses()
	if err != nil {
		return err
	}
	for name, used := range after {
		if used -= before[name]; used > 0 {
			fmt.Printf("  %5.1f µs an event: postgres %s\n", float64(used.Microseconds())/float64(b.events), name)
		}
	}
	return nil
}

// statements prints the server's execution time per statement, including waits.
func (s *subject) statements(ctx context.Context) error {
	if _, err := s.conn.Exec(ctx, `CREATE EXTENSION IF NOT EXISTS pg_stat_statements`); err != nil {
		return err
	}
	fmt.Println(s.name)
	rows, err := s.conn.Query(ctx, `SELECT total_exec_time * 1000 / $1::int, calls, rows,
		left(regexp_replace(query, '\s+', ' ', 'g'), 160)
		FROM pg_stat_statements WHERE dbid = (SELECT oid FROM pg_database WHERE datname = current_database())
		ORDER BY total_exec_time DESC LIMIT 12`, s.bench.events)
	if err != nil {
		return err
	}
	var each float64
	var calls, count int64
	var query string
	_, err = pgx.ForEachRow(rows, []any{&each, &calls, &count, &query}, func() error {
		fmt.Printf("  %5.1f µs an event: %d calls, %d rows: %s\n", each, calls, count, query)
		return nil
	})
	return err
}

const profileToken = "of-the-bench-of-the-bench-of-the-bench"

func saveProfile(ctx context.Context, url, file string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+profileToken)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", url, response.Status)
	}
	out, err := os.Create(file)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, response.Body)
	return firstError(err, out.Close())
}
