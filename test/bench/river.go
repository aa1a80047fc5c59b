package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
)

// riverProgram builds the program in the folder river once.
func (b *bench) riverProgram(ctx context.Context) (string, error) {
	program := filepath.Join(b.dir, "river")
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	out, err := exec.CommandContext(ctx, "go", "-C", "test/bench/river", "build", "-o", program).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("build the program: %w: %s", err, out)
	}
	return program, nil
}

// riverSends turns the rows of the outbox into jobs, and measures how River works them off.
func (s *subject) riverSends(ctx context.Context, r *receiver, events, workers int) (sent, error) {
	program, err := s.bench.riverProgram(ctx)
	if err != nil {
		return sent{}, err
	}
	if out, err := exec.CommandContext(ctx, program, "-database", s.url).CombinedOutput(); err != nil {
		return sent{}, fmt.Errorf("create the tables: %w: %s", err, out)
	}
	const empty = `TRUNCATE river_job; ALTER TABLE river_job ALTER args SET STORAGE EXTERNAL`
	if _, err := s.conn.Exec(ctx, empty); err != nil {
		return sent{}, err
	}
	_, err = s.conn.Exec(ctx, `INSERT INTO river_job (kind, max_attempts, args)
		SELECT 'delivery', 4, jsonb_build_object('id', id, 'url', ($1::text[])[tenant::int], 'payload', payload)
		FROM outbox_events`, r.urls)
	if err != nil {
		return sent{}, err
	}
	if _, err := s.conn.Exec(ctx, `ANALYZE river_job; CHECKPOINT`); err != nil {
		return sent{}, err
	}
	return s.measureSender(r, events, func() error {
		if err := s.execute(program, "-database", s.url, "-workers", strconv.Itoa(workers), "-secret", secret); err != nil {
			return err
		}
		if err := reach(r, events); err != nil {
			return err
		}
		return s.until(ctx, "River's last job", `SELECT NOT EXISTS (SELECT FROM river_job WHERE state = 'running')`)
	})
}
