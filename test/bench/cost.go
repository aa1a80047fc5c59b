package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// The rows of the cost table.
const (
	rowNewLog  = "WAL an event on a new log, bytes"
	rowUsedLog = "WAL an event once retention has freed space, bytes"
	rowCPU500  = "Postgres' CPU at 500 commits/s / the inserts' own"
	rowCPU50   = "Postgres' CPU at 50 commits/s / the inserts' own"
	rowOutage  = "WAL for an event that waits out an outage, bytes"
	rowReturn  = "return of parked events / drain"
)

var costGoals = []struct{ row, goal string }{
	{rowNewLog, "at most 850"},
	{rowUsedLog, "at most 850"},
	{rowCPU500, "at most 0.4"},
	{rowCPU50, "at most 0.8"},
	{rowOutage, "at most 2600"},
	{rowReturn, "at least 0.5"},
}

// column is a relay or a poller, with its figures.
type column struct {
	goals
	name     string
	program  string        // For a poller, the program only creates the tables.
	interval time.Duration // of a poller; 0 for a relay
}

func (c *column) isPoller() bool { return c.interval > 0 }

// costPart measures one round of some rows, for all columns.
type costPart struct {
	names []string // for -only
	// Whether autovacuum runs. A single run of it would outweigh ten seconds of inserts, so most parts vacuum
	// explicitly. The soak includes its cost.
	autovacuum string
	measure    func(b *bench, ctx context.Context, columns []*column) error
}

var costParts = []costPart{
	{[]string{"wal"}, "off", (*bench).walCost},
	{[]string{"cpu500"}, "off", cpuCost(rowCPU500, 500)},
	{[]string{"cpu50"}, "off", cpuCost(rowCPU50, 50)},
	{[]string{"busy"}, "off", (*bench).busyCost},
	{[]string{"outage", "return"}, "on", (*bench).outageCost},
}

func (p costPart) isNamed(name string) bool { return name == "cost" || slices.Contains(p.names, name) }

func isCostName(name string) bool {
	return slices.ContainsFunc(costParts, func(p costPart) bool { return p.isNamed(name) })
}

// costTable measures and prints the named rows of the table of what the relay adds to the work of Postgres.
func (b *bench) costTable(ctx context.Context, names []string) error {
	parts := slices.DeleteFunc(slices.Clone(costParts), func(p costPart) bool {
		return !slices.Contains(names, "all") && !slices.ContainsFunc(names, p.isNamed)
	})
	if len(parts) == 0 {
		return nil
	}
	columns := []*column{{name: "this", program: b.program}}
	if b.baseline != "" {
		columns = append(columns, &column{name: "baseline", program: b.baseline})
	}
	for _, interval := range []time.Duration{time.Second, 50 * time.Millisecond, 10 * time.Millisecond} {
		columns = append(columns, &column{name: "poller, " + interval.String(), program: b.program, interval: interval})
	}
	order := slices.Clone(columns)
	for round := 1; round <= b.rounds; round++ {
		began := time.Now()
		for _, part := range parts {
			if err := b.measureCostPart(ctx, part, order); err != nil {
				return fmt.Errorf("round %d: %s: %w", round, part.names[0], err)
			}
		}
		slices.Reverse(order) // so that a drift of the machine's speed favors no column
		fmt.Printf("cost: round %d of %d took %s\n", round, b.rounds, time.Since(began).Round(time.Second))
	}
	printCostTable(columns)
	return nil
}

func (b *bench) measureCostPart(ctx context.Context, part costPart, columns []*column) error {
	own, err := b.onOwnServer(ctx, map[string]string{"full_page_writes": "off", "autovacuum": part.autovacuum})
	if err != nil {
		return err
	}
	defer own.server.Stop()
	return part.measure(own, ctx, columns)
}

// trial is one column's database and receiver. No relay runs at its start.
type trial struct {
	*subject
	receiver *receiver
	config   string
}

// withTrial calls use with a new database that the program has set up.
func (b *bench) withTrial(ctx context.Context, name, program string, use func(trial) error) (err error) {
	r := newReceiver()
	defer r.Close()
	config := r.destination("") + b.config + "\n"
	s, err := b.withProgram(program).start(ctx, name, config)
	if err != nil {
		return err
	}
	defer func() { err = firstError(err, s.stop(ctx)) }()
	if err := s.end(); err != nil {
		return err
	}
	return use(trial{subject: s, receiver: r, config: config})
}

func printCostTable(columns []*column) {
	var header string
	for _, c := range columns {
		header += " " + c.name + " |"
	}
	rule := strings.Repeat("---|", len(columns))
	printed := make(map[string]bool)
	fmt.Printf("\n| The relay adds; median (range) | goal |%s\n|---|---|%s\n", header, rule)
	for _, line := range costGoals {
		printed[line.row] = true
		if cells, isMeasured := costCells(columns, line.row); isMeasured {
			fmt.Printf("| %s | %s |%s\n", line.row, line.goal, cells)
		}
	}
	fmt.Printf("\n| beside them |%s\n|---|%s\n", header, rule)
	for _, line := range columns[0].raw {
		if !printed[line.name] {
			cells, _ := costCells(columns, line.name)
			fmt.Printf("| %s |%s\n", line.name, cells)
		}
	}
	fmt.Println()
}

func costCells(columns []*column, row string) (cells string, isMeasured bool) {
	for _, c := range columns {
		i := slices.IndexFunc(c.raw, func(g *goal) bool { return g.name == row })
		if i < 0 {
			cells += " |"
			continue
		}
		cells, isMeasured = cells+" "+c.raw[i].spread()+" |", true
	}
	return cells, isMeasured
}
