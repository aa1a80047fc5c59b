package main

import (
	"context"
	"time"

	"github.com/jackc/pglogrepl"
)

// usage is the state of the server's counters at one moment.
type usage struct {
	at        time.Time
	lsn       pglogrepl.LSN
	processes map[int]time.Duration // CPU time, without the backend that reads the counters
	relay     time.Duration         // CPU time; 0 if none runs
	details   details               // only with -profile
}

func (s *subject) readUsage(ctx context.Context) (u usage, err error) {
	if s.bench.profile {
		if u.details, err = s.readDetails(ctx); err != nil {
			return u, err
		}
	}
	if err := s.conn.QueryRow(ctx, `SELECT pg_current_wal_insert_lsn()::text`).Scan(&u.lsn); err != nil {
		return u, err
	}
	u.at = time.Now()
	if s.cmd != nil {
		relay, err := readProcess(s.cmd.Process.Pid)
		if err != nil {
			return u, err
		}
		u.relay = relay.own
	}
	u.processes, err = s.bench.postgresProcesses()
	delete(u.processes, int(s.conn.PgConn().PID()))
	return u, err
}

// period is the server's work between two moments, and the number of events that caused it.
type period struct {
	from, to usage
	events   int
}

// walEach returns the bytes of WAL for each event.
func (p period) walEach() float64 { return float64(p.to.lsn-p.from.lsn) / float64(p.events) }

// cpuEach returns the microseconds of Postgres' CPU time for each event.
func (p period) cpuEach() float64 {
	var all time.Duration
	for _, used := range p.cpuByProcess() {
		all += used
	}
	return microsEach(all, p.events)
}

func (p period) cpuByProcess() map[int]time.Duration {
	used := make(map[int]time.Duration)
	for pid, total := range p.to.processes {
		used[pid] = total - p.from.processes[pid]
	}
	// The sum of exited processes includes the time that they used before the period.
	for pid, earlier := range p.from.processes {
		if _, isRunning := p.to.processes[pid]; !isRunning {
			used[exited] -= earlier
		}
	}
	return used
}

// measure returns the period of some work, and prints its profile if -profile is set.
func (s *subject) measure(ctx context.Context, title string, events int, work func() error) (p period, err error) {
	p.events = events
	if p.from, err = s.readUsage(ctx); err != nil {
		return p, err
	}
	if err := work(); err != nil {
		return p, err
	}
	if p.to, err = s.readUsage(ctx); err != nil {
		return p, err
	}
	return p, s.printProfile(ctx, title, p)
}

// tableSizes are the bytes, with indexes, and the dead rows of the relay's tables, and the dead rows of the outbox.
type tableSizes struct{ bytes, deadRows, deadOutboxRows float64 }

const selectTableSizes = `SELECT sum(pg_total_relation_size(relid)) FILTER (WHERE schemaname = 'cdc_relay')::float8,
	sum(n_dead_tup) FILTER (WHERE schemaname = 'cdc_relay')::float8,
	sum(n_dead_tup) FILTER (WHERE relname = 'outbox_events')::float8
	FROM pg_stat_user_tables`

func (s *subject) readTableSizes(ctx context.Context) (t tableSizes, err error) {
	err = s.conn.QueryRow(ctx, selectTableSizes).Scan(&t.bytes, &t.deadRows, &t.deadOutboxRows)
	return t, err
}
