package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// soakStep has the figures of one minute of the soak.
type soakStep struct {
	period
	phase     soakPhase
	wal       float64 // bytes an event, without the insert
	tables    tableSizes
	relayCPU  time.Duration
	memory    int64
	latencies []time.Duration // of the events that arrived during the step, sorted
	pending   int             // events that have not arrived at the step's end
}

// soakColumns are the figures of a step. Sizes rise and fall with retention and vacuum, so their peaks are compared.
var soakColumns = []struct {
	name, format string
	isSize       bool
	of           func(soakStep) float64
}{
	{"events", "%.0f", false, func(s soakStep) float64 { return float64(s.events) }},
	{"WAL, B/event", "%.0f", false, func(s soakStep) float64 { return s.wal }},
	{"tables, MB", "%.1f", true, func(s soakStep) float64 { return s.tables.bytes / (1 << 20) }},
	{"dead rows", "%.0f", true, func(s soakStep) float64 { return s.tables.deadRows }},
	{"dead in outbox", "%.0f", true, func(s soakStep) float64 { return s.tables.deadOutboxRows }},
	{"Postgres, µs/event", "%.0f", false, soakStep.cpuEach},
	{"relay, µs/event", "%.0f", false, func(s soakStep) float64 { return microsEach(s.relayCPU, s.events) }},
	{"relay, MB", "%.0f", true, func(s soakStep) float64 { return float64(s.memory) / (1 << 20) }},
	{"p50, ms", "%.1f", false, func(s soakStep) float64 { return milliseconds(quantile(s.latencies, 0.5)) }},
	{"p99, ms", "%.1f", false, func(s soakStep) float64 { return milliseconds(quantile(s.latencies, 0.99)) }},
}

func printSoakHeader() {
	fmt.Printf("\n| step | %-16s |", "phase")
	for _, c := range soakColumns {
		fmt.Printf(" %s |", c.name)
	}
	fmt.Printf(" pending |\n|%s\n", strings.Repeat("---|", len(soakColumns)+3))
}

func (s soakStep) print(number int) {
	fmt.Printf("| %4d | %-16s |", number, s.phase)
	for _, c := range soakColumns {
		fmt.Printf(" %*s |", len([]rune(c.name)), fmt.Sprintf(c.format, c.of(s)))
	}
	fmt.Printf(" %7d |\n", s.pending)
}

// printSoakSummary compares the snapshot's steps, without the outage and the return, and the last third with the first.
func printSoakSummary(steps []soakStep) {
	fmt.Println("\n| mean or peak of the steps | first third | snapshot | last third | snapshot / first | last / first |")
	fmt.Println("|---|---|---|---|---|---|")
	for _, c := range soakColumns {
		summarize := func(phase soakPhase) float64 {
			var values []float64
			var sum float64
			for _, step := range steps {
				if step.phase == phase {
					values = append(values, c.of(step))
					sum += c.of(step)
				}
			}
			if c.isSize {
				return slices.Max(values)
			}
			return sum / float64(len(values))
		}
		name := c.name
		if c.isSize {
			name += " (peak)"
		}
		first, snapshot, last := summarize(phaseFirst), summarize(phaseSnapshot), summarize(phaseLast)
		fmt.Printf("| %s | "+strings.Repeat(c.format+" | ", 3)+"%.2f | %.2f |\n",
			name, first, snapshot, last, snapshot/first, last/first)
	}
}
