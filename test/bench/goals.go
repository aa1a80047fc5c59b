package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// goal is one line of the table: a figure that is measured in each round, and what it
// should be.
type goal struct {
	name   string
	want   float64
	most   bool // want is an upper bound, not a lower one
	format string
	values []float64
}

func (g *goal) median() float64 {
	sorted := slices.Sorted(slices.Values(g.values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// spread returns the median and, after several rounds, the range.
func (g *goal) spread() string {
	if len(g.values) == 1 {
		return fmt.Sprintf(g.format, g.median())
	}
	format := g.format + " (" + g.format + " to " + g.format + ")"
	return fmt.Sprintf(format, g.median(), slices.Min(g.values), slices.Max(g.values))
}

func (g *goal) String() string {
	bound, verdict := "at least", "reached"
	if g.most {
		bound = "at most"
	}
	m := g.median()
	if g.most && m > g.want || !g.most && m < g.want {
		verdict = "missed"
	}
	return fmt.Sprintf("| %s | %s %s | %s | %s |", g.name, bound, fmt.Sprintf(g.format, g.want), g.spread(), verdict)
}

// goals are measured round by round, so that each ratio is within one and the same
// minute, and reported as medians.
type goals struct {
	list []*goal
	raw  []*goal // figures beside the ratios, without a goal
}

func (g *goals) of(list *[]*goal, name, format string) *goal {
	for _, known := range *list {
		if known.name == name {
			return known
		}
	}
	added := &goal{name: name, format: format}
	*list = append(*list, added)
	return added
}

func (g *goals) least(name string, want, value float64) {
	line := g.of(&g.list, name, "%.2f")
	line.want, line.values = want, append(line.values, value)
}

func (g *goals) atMost(name, format string, want, value float64) {
	line := g.of(&g.list, name, format)
	line.want, line.most, line.values = want, true, append(line.values, value)
}

func (g *goals) figure(name, format string, value float64) {
	line := g.of(&g.raw, name, format)
	line.values = append(line.values, value)
}

// measure is a part of a round.
type measure struct {
	name string
	of   func(b *bench, ctx context.Context, name string, g *goals) error
}

func measures() []measure {
	return []measure{
		{"sending", (*bench).sending},
		{"drain", (*bench).drain},
		{"payloads", (*bench).largePayloads},
		{"batches", (*bench).batches},
		{"latency", (*bench).latency},
		{"wide", (*bench).manyDestinations},
		{"rows", (*bench).destinationRows},
		{"versions", (*bench).payloadVersions},
		{"queues", (*bench).queues},
	}
}

// againstGoals measures the named parts, all for "goals", and prints the table.
func (b *bench) againstGoals(ctx context.Context, names ...string) error {
	chosen := func(name string) bool { return slices.Contains(names, name) || slices.Contains(names, "goals") }
	measures := slices.DeleteFunc(measures(), func(m measure) bool { return !chosen(m.name) })
	g := &goals{}
	for round := 0; round < b.rounds && len(measures) > 0; round++ {
		began := time.Now()
		for _, m := range measures {
			if err := m.of(b, ctx, fmt.Sprintf("goal_%d", round), g); err != nil {
				return fmt.Errorf("round %d: %s: %w", round+1, m.name, err)
			}
		}
		fmt.Printf("round %d of %d took %s\n", round+1, b.rounds, time.Since(began).Round(time.Second))
	}
	if chosen("memory") {
		if err := b.memory(ctx, g); err != nil {
			return fmt.Errorf("memory: %w", err)
		}
	}
	if chosen("large") {
		if err := b.largeOutbox(ctx, g); err != nil {
			return fmt.Errorf("large: %w", err)
		}
	}
	if len(g.list)+len(g.raw) == 0 {
		return fmt.Errorf("-only names no part: %s", strings.Join(names, ","))
	}
	g.print(b.rounds)
	return nil
}

func (g *goals) print(rounds int) {
	fmt.Printf("\n| work | goal | median (least to most) of %d rounds | verdict |\n|---|---|---|---|\n", rounds)
	for _, line := range g.list {
		fmt.Println(line)
	}
	fmt.Printf("\n| beside them | median (least to most) |\n|---|---|\n")
	for _, line := range g.raw {
		fmt.Printf("| %s | %s |\n", line.name, line.spread())
	}
}

// latency is from before the commit to the receipt.
func (b *bench) latency(ctx context.Context, name string, g *goals) (err error) {
	r := newReceiver()
	defer r.Close()
	s, err := b.start(ctx, name+"_latency", r.destination(""))
	if err != nil {
		return err
	}
	defer func() { err = firstError(err, s.stop(ctx)) }()
	if _, err := steady(ctx, s.url, 200, 2*time.Second); err != nil { // connections are made
		return err
	}
	time.Sleep(time.Second)
	calm, err := s.latencies(ctx, r, 1, 8*time.Second)
	if err != nil {
		return err
	}
	busy, err := s.latencies(ctx, r, 10, 8*time.Second) // transactions of ten rows
	if err != nil {
		return err
	}
	g.atMost("commit to receipt at 500 events/s, p50 in ms", "%.1f", 1.5, quantile(calm, 0.5).Seconds()*1000)
	g.atMost("commit to receipt at 500 events/s, p99 in ms", "%.1f", 4, quantile(calm, 0.99).Seconds()*1000)
	g.atMost("commit to receipt at 5,000 events/s, p99 in ms", "%.1f", 15, quantile(busy, 0.99).Seconds()*1000)
	return nil
}

// memory measures the relay's peak memory with ten times the events, in one transaction and as a backlog.
func (b *bench) memory(ctx context.Context, g *goals) (err error) {
	r := newReceiver()
	defer r.Close()
	s, err := b.start(ctx, "goal_memory", r.destination(""))
	if err != nil {
		return err
	}
	defer func() { err = firstError(err, s.stop(ctx)) }()
	rows := 10 * b.events
	measure := func(what string, write func() error) error {
		already := r.count()
		if err := write(); err != nil {
			return err
		}
		if err := reach(r, already+rows); err != nil {
			return err
		}
		peak, err := s.peak()
		g.atMost(what, "%.0f", 80, float64(peak)/(1<<20))
		return err
	}
	if err := measure(fmt.Sprintf("memory: a transaction of %d rows, in MB", rows), func() error {
		_, err := s.conn.Exec(ctx, manyRows, payload, rows, 1000)
		return err
	}); err != nil {
		return err
	}
	return measure(
		fmt.Sprintf("memory: a backlog of %d events, in MB", rows), func() error { return backlog(ctx, s.url, rows) },
	)
}
