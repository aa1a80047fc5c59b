package main

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"
)

// In a busy database, one transaction in forty writes an event. The others each update one row of another table.
const (
	busyEvents  = 50 // a second
	busyOthers  = 39 * busyEvents
	busyWriters = 6
)

// busyCost measures what each column adds to a busy database. The WAL sender decodes all transactions, but a poller
// reads only the outbox.
func (b *bench) busyCost(ctx context.Context, columns []*column) error {
	alone, err := b.measureBusy(ctx, "busy", b.program, func(t trial) (steadyLoad, error) {
		return t.measureSteady(ctx, "stopped (the application alone)", busyEvents, false)
	})
	if err != nil {
		return fmt.Errorf("the application alone: %w", err)
	}
	for i, c := range columns {
		load, err := b.measureBusy(ctx, fmt.Sprint("busy_", i), c.program, func(t trial) (steadyLoad, error) {
			return t.measureColumn(ctx, c, busyEvents)
		})
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		const at = "busy database: "
		c.figure(at+"transactions/s reached", "%.0f", load.transactions)
		c.figure(at+"the application's backends, % of one core", "%.1f", load.application)
		c.figure(at+"added CPU of Postgres, % of one core", "%.1f", load.rest-alone.rest)
		if !c.isPoller() { // A poller runs within this program.
			c.figure(at+"the relay's own CPU, % of one core", "%.1f", load.percentOf(load.to.relay-load.from.relay))
		}
		c.figure(at+"commit to receipt, p50 in ms", "%.1f", milliseconds(quantile(load.latencies, 0.5)))
	}
	return nil
}

// busyLoad is a steadyLoad beside other transactions.
type busyLoad struct {
	steadyLoad
	transactions      float64 // a second
	application, rest float64 // Postgres' processes, in % of one core
}

func (p period) percentOf(used time.Duration) float64 {
	return 100 * used.Seconds() / p.to.at.Sub(p.from.at).Seconds()
}

func (b *bench) measureBusy(
	ctx context.Context, name, program string, measure func(trial) (steadyLoad, error),
) (l busyLoad, _ error) {
	err := b.withTrial(ctx, name, program, func(t trial) error {
		_, err := t.conn.Exec(ctx, `CREATE TABLE accounts AS SELECT id, 0 AS balance FROM generate_series(0, 9999) id;
			ALTER TABLE accounts ADD PRIMARY KEY (id); ANALYZE accounts`)
		if err != nil {
			return err
		}
		var writers errgroup.Group
		writing, stop := context.WithCancel(ctx)
		defer stop()
		others := make([]otherWriter, busyWriters)
		for i := range others {
			writers.Go(func() error { return others[i].run(writing, t.urlOf("other"), i) })
		}
		l.steadyLoad, err = measure(t)
		stop()
		if err := firstError(err, writers.Wait()); err != nil {
			return err
		}
		l.divide(others)
		return nil
	})
	return l, err
}

// divide separates the application's work from the rest.
func (l *busyLoad) divide(others []otherWriter) {
	transactions, isApplication := l.events, map[int]bool{l.writer: true}
	for _, w := range others {
		isApplication[w.backend] = true
		for _, at := range w.commits {
			if at.After(l.from.at) && at.Before(l.to.at) {
				transactions++
			}
		}
	}
	l.transactions = float64(transactions) / l.to.at.Sub(l.from.at).Seconds()
	for pid, used := range l.cpuByProcess() {
		if isApplication[pid] {
			l.application += l.percentOf(used)
		} else {
			l.rest += l.percentOf(used)
		}
	}
}

// otherWriter commits its part of the transactions without an event.
type otherWriter struct {
	backend int
	commits []time.Time
}

func (w *otherWriter) run(ctx context.Context, url string, nth int) error {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	uncanceled := context.WithoutCancel(ctx)
	defer conn.Close(uncanceled)
	w.backend = int(conn.PgConn().PID())
	const interval = time.Second * busyWriters / busyOthers
	for due, id := time.Now().Add(interval*time.Duration(nth)/busyWriters), nth; ctx.Err() == nil; id += busyWriters {
		time.Sleep(time.Until(due))
		if _, err := conn.Exec(uncanceled, `UPDATE accounts SET balance = balance + 1 WHERE id = $1`, id%10_000); err != nil {
			return err
		}
		due, w.commits = due.Add(interval), append(w.commits, time.Now())
	}
	return nil
}
