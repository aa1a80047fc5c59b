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

func (g *goal) String() string {
	bound, verdict := "at least", "reached"
	if g.most {
		bound = "at most"
	}
	m := g.median()
	if g.most && m > g.want || !g.most && m < g.want {
		verdict = "missed"
	}
	show := func(v float64) string { return fmt.Sprintf(g.format, v) }
	return fmt.Sprintf(
		"| %s | %s %s | %s (%s to %s) | %s |", g.name, bound, show(g.want), show(m), show(slices.Min(g.values)),
		show(slices.Max(g.values)), verdict,
	)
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
		{"drain", (*bench).drain},
		{"tls", (*bench).drainOverTLS},
		{"payloads", (*bench).largePayloads},
		{"batches", (*bench).batches},
		{"latency", (*bench).latency},
		{"slow", (*bench).slowReceivers},
		{"wide", (*bench).manyDestinations},
		{"rows", (*bench).destinationRows},
		{"back", (*bench).comesBack},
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
		fmt.Printf(
			"| %s | %s (%s to %s) |\n", line.name, fmt.Sprintf(line.format, line.median()),
			fmt.Sprintf(line.format, slices.Min(line.values)), fmt.Sprintf(line.format, slices.Max(line.values)),
		)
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

// comesBack has a destination reject everything until a backlog is parked, then measures its recovery under live
// traffic.
func (b *bench) comesBack(ctx context.Context, name string, g *goals) (err error) {
	r := newReceiver()
	defer r.Close()
	r.refuses.Store(true)
	schedule := strings.TrimSuffix(strings.Repeat("2s, ", 200), ", ")
	config := r.destination("") + "retry: { inline: { attempts: 1 }, schedule: [ " + schedule +
		" ] }\ncircuit_breaker: { pause: 2s }\n"
	s, err := b.start(ctx, name+"_back", config)
	if err != nil {
		return err
	}
	defer func() { err = firstError(err, s.stop(ctx)) }()
	if err := backlogOf(ctx, s.url, b.events, 5_000); err != nil {
		return err
	}
	allParked := fmt.Sprintf(`SELECT count(*) >= %d FROM cdc_relay.dead_letters`, b.events)
	if err := s.until(ctx, "everything to be parked", allParked); err != nil {
		return err
	}
	live, stopLive := context.WithCancel(ctx)
	defer stopLive()
	traffic := make(chan error, 1)
	go func() {
		_, err := steady(live, s.url, 200, 10*time.Minute)
		traffic <- err
	}()
	r.refuses.Store(false)
	if err := reach(r, 1); err != nil {
		return err
	}
	began := time.Now()
	if err := reach(r, b.events); err != nil { // polling the database would distort the result
		return err
	}
	if err := s.until(ctx, "everything parked to be delivered", `SELECT NOT EXISTS (SELECT FROM cdc_relay.dead_letters
		WHERE state = 'SCHEDULED')`); err != nil {
		return err
	}
	rate := float64(b.events) / time.Since(began).Seconds()
	stopLive()
	if err := <-traffic; err != nil && live.Err() == nil {
		return err
	}
	if b.drainedAt > 0 { // in this round
		g.least("100,000 parked rows return / drain", 0.6, rate/b.drainedAt)
	}
	g.figure("parked rows return, events/s", "%.0f", rate)
	peak, err := s.peak()
	g.atMost(
		fmt.Sprintf("memory: a receiver that is down until %d events are parked, in MB", b.events), "%.0f", 80,
		float64(peak)/(1<<20),
	)
	return err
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
