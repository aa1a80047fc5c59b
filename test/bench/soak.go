package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/jackc/pgx/v5"
)

// soakPhase says what happens during a step of the soak.
type soakPhase string

const (
	phaseWarmUp   soakPhase = "warm-up" // until retention removes rows
	phaseFirst    soakPhase = "first"
	phaseSnapshot soakPhase = "snapshot"
	phaseOutage   soakPhase = "snapshot, outage"
	phaseReturn   soakPhase = "snapshot, return" // of the parked events
	phaseCleanUp  soakPhase = "clean-up"         // of the rows that the snapshot has kept
	phaseLast     soakPhase = "last"
)

func (p soakPhase) hasSnapshot() bool {
	return p == phaseSnapshot || p == phaseOutage || p == phaseReturn
}

// soakPhases returns the phase of each step. Both disturbances are in the middle third. Two additional steps precede
// the first third and the last third, so that each begins in a steady state.
func soakPhases(third int) (phases []soakPhase) {
	for _, part := range []struct {
		phase soakPhase
		steps int
	}{
		{phaseWarmUp, 2},
		{phaseFirst, third},
		{phaseSnapshot, third - 4},
		{phaseOutage, 1},
		{phaseReturn, 1},
		{phaseSnapshot, 2},
		{phaseCleanUp, 2},
		{phaseLast, third},
	} {
		for range part.steps {
			phases = append(phases, part.phase)
		}
	}
	return phases
}

// soakRun is the state of a soak.
type soakRun struct {
	trial
	step      time.Duration // also the retention of the log
	insertWAL float64       // bytes that the application writes for each event
	pending   map[string]time.Time
	snapshot  pgx.Tx // nil while none is open
}

// soak runs a steady load and prints a line for each minute. Below 30 minutes, steps and retention shrink with -length.
func (b *bench) soak(ctx context.Context) error {
	if b.length < 6*time.Second {
		return errors.New("-length must be at least 6s")
	}
	own, err := b.onOwnServer(ctx, map[string]string{"full_page_writes": "off"})
	if err != nil {
		return err
	}
	defer own.server.Stop()
	return own.withTrial(ctx, "soak", b.program, func(t trial) error {
		s := &soakRun{trial: t, step: min(time.Minute, b.length/30), pending: make(map[string]time.Time)}
		return s.run(ctx)
	})
}

func (s *soakRun) run(ctx context.Context) error {
	reader, err := pgx.Connect(ctx, s.urlOf("snapshot"))
	if err != nil {
		return err
	}
	defer reader.Close(ctx)
	inserts, err := s.write(ctx, time.Second)
	if err != nil {
		return err
	}
	s.insertWAL = inserts.walEach()
	config := s.config + retryEvery(s.step/4) + fmt.Sprintf("delivery_log: { retention: %s }\n", s.step)
	if err := s.launch(config); err != nil {
		return err
	}
	if err := backlog(ctx, s.url, warmUpEvents); err != nil {
		return err
	}
	if err := s.settled(ctx); err != nil {
		return err
	}
	s.receiver.takeArrived(s.pending)
	fmt.Printf("Soak at %d commits/s, with steps and a retention of %s.\n", s.bench.rate, s.step)
	fmt.Printf("WAL excludes the insert's %.0f bytes. Postgres' CPU includes the insert.\n", s.insertWAL)
	printSoakHeader()
	var steps []soakStep
	for i, phase := range soakPhases(int(s.bench.length / s.step / 3)) {
		if err := s.enter(ctx, phase, reader); err != nil {
			return err
		}
		step, err := s.measureStep(ctx, phase)
		if err != nil {
			return fmt.Errorf("step %d: %w", i+1, err)
		}
		step.print(i + 1)
		steps = append(steps, step)
	}
	printSoakSummary(steps)
	if err := s.awaitPending(ctx); err != nil {
		return err
	}
	return s.printProfile(ctx, "the last step", steps[len(steps)-1].period)
}

// enter starts or ends the outage and the snapshot. Like pg_dump, the snapshot also holds a share lock on the log.
func (s *soakRun) enter(ctx context.Context, phase soakPhase, reader *pgx.Conn) (err error) {
	s.receiver.refuses.Store(phase == phaseOutage)
	switch {
	case phase.hasSnapshot() && s.snapshot == nil:
		s.snapshot, err = reader.BeginTx(ctx, pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly})
		if err == nil {
			_, err = s.snapshot.Exec(ctx, `SELECT FROM cdc_relay.deliveries LIMIT 1`)
		}
	case !phase.hasSnapshot() && s.snapshot != nil:
		err = s.snapshot.Commit(ctx)
		s.snapshot = nil
	}
	return err
}

// write commits events for a while, and adds them to the pending ones.
func (s *soakRun) write(ctx context.Context, length time.Duration) (p period, err error) {
	if p.from, err = s.readUsage(ctx); err != nil {
		return p, err
	}
	committed, err := steady(ctx, s.urlOf("application"), s.bench.rate, length)
	if err != nil {
		return p, err
	}
	maps.Copy(s.pending, committed)
	p.events = len(committed)
	p.to, err = s.readUsage(ctx)
	return p, err
}

func (s *soakRun) measureStep(ctx context.Context, phase soakPhase) (soakStep, error) {
	before, err := readProcess(s.cmd.Process.Pid)
	if err != nil {
		return soakStep{}, err
	}
	p, err := s.write(ctx, s.step)
	if err != nil {
		return soakStep{}, err
	}
	after, processErr := readProcess(s.cmd.Process.Pid)
	memory, memoryErr := s.memory("VmRSS")
	tables, tablesErr := s.readTableSizes(ctx)
	latencies := s.receiver.takeArrived(s.pending)
	return soakStep{
		period: p, phase: phase, wal: p.walEach() - s.insertWAL, tables: tables,
		relayCPU: after.own - before.own, memory: memory, latencies: latencies, pending: len(s.pending),
	}, errors.Join(processErr, memoryErr, tablesErr)
}

func (s *soakRun) awaitPending(ctx context.Context) error {
	for deadline := time.Now().Add(time.Minute); len(s.pending) > 0; time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) || ctx.Err() != nil {
			return fmt.Errorf("%d events have not arrived after the end of the load", len(s.pending))
		}
		s.receiver.takeArrived(s.pending)
	}
	fmt.Println("\nEvery event has arrived.")
	return nil
}
