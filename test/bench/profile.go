package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5"
)

// details are the counters and names that only a profile needs.
type details struct {
	statements map[string]amount // microseconds, by text
	relations  map[int]string    // by file node, which TRUNCATE changes
	backends   map[int]string    // kinds, by process id
}

// amount is a line of a profile: the count of records, calls or processes, and their bytes or microseconds.
type amount struct{ count, total float64 }

func (a amount) plus(count, total float64) amount { return amount{a.count + count, a.total + total} }

const (
	selectStatements = `SELECT regexp_replace(query, '\s+', ' ', 'g'), sum(calls)::float8,
		sum(total_plan_time + total_exec_time) * 1000
		FROM pg_stat_statements WHERE dbid = (SELECT oid FROM pg_database WHERE datname = current_database())
		AND query !~ 'pg_stat_statements|bench profile' GROUP BY 1`
	selectRelations = `SELECT /* bench profile */ pg_relation_filenode(c.oid)::bigint,
		coalesce(owner.relname || ' (TOAST)', c.relname)
		FROM pg_class c LEFT JOIN pg_class owner ON owner.reltoastrelid = c.oid
		WHERE pg_relation_filenode(c.oid) IS NOT NULL`
	selectBackends = `SELECT /* bench profile */ pid, concat_ws(': ', backend_type, nullif(application_name, ''))
		FROM pg_stat_activity`
)

func (s *subject) readDetails(ctx context.Context) (d details, err error) {
	if d.statements, err = s.readStatements(ctx); err != nil {
		return d, err
	}
	if d.relations, err = s.readNames(ctx, selectRelations); err != nil {
		return d, err
	}
	d.backends, err = s.readNames(ctx, selectBackends)
	return d, err
}

func (s *subject) readStatements(ctx context.Context) (map[string]amount, error) {
	if _, err := s.conn.Exec(ctx, `CREATE EXTENSION IF NOT EXISTS pg_stat_statements`); err != nil {
		return nil, err
	}
	statements := make(map[string]amount)
	var text string
	var a amount
	rows, _ := s.conn.Query(ctx, selectStatements)
	_, err := pgx.ForEachRow(rows, []any{&text, &a.count, &a.total}, func() error {
		statements[text] = a
		return nil
	})
	return statements, err
}

func (s *subject) readNames(ctx context.Context, query string) (map[int]string, error) {
	names := make(map[int]string)
	var id int
	var name string
	rows, _ := s.conn.Query(ctx, query)
	_, err := pgx.ForEachRow(rows, []any{&id, &name}, func() error {
		names[id] = name
		return nil
	})
	return names, err
}

// printProfile prints where the WAL and the time of a period went, if -profile is set.
func (s *subject) printProfile(ctx context.Context, title string, p period) error {
	if !s.bench.profile {
		return nil
	}
	wal, err := s.walByRelation(ctx, p)
	if err != nil {
		return err
	}
	statements := make(map[string]amount)
	for text, after := range p.to.details.statements {
		before := p.from.details.statements[text]
		statements[text] = after.plus(-before.count, -before.total)
	}
	backends := make(map[string]amount)
	for pid, used := range p.cpuByProcess() {
		kind := cmp.Or(p.to.details.backends[pid], "postmaster, and processes that have exited")
		backends[kind] = backends[kind].plus(1, float64(used.Microseconds()))
	}
	fmt.Printf("\nProfile of %s, %s: %d events\n", s.bench.program, title, p.events)
	printAmounts("bytes", "records", "WAL by relation and record type", wal, p.events)
	printAmounts("µs", "calls", statementsHeading, statements, p.events)
	printAmounts("µs", "processes", "CPU by kind of backend", backends, p.events)
	return nil
}

const statementsHeading = "planning and execution by statement, with waits and without the commit"

// printAllStatements prints the statements of the subject's whole life.
func (s *subject) printAllStatements(ctx context.Context) error {
	statements, err := s.readStatements(ctx)
	if err != nil {
		return err
	}
	fmt.Println(s.name)
	printAmounts("µs", "calls", statementsHeading, statements, s.bench.events)
	return nil
}

// printAmounts prints the largest amounts for each event, and the sum of all.
func printAmounts(unit, counted, heading string, amounts map[string]amount, events int) {
	const maxLines = 20
	names := slices.SortedFunc(maps.Keys(amounts), func(a, b string) int {
		return cmp.Compare(amounts[b].total, amounts[a].total)
	})
	fmt.Printf("  %12s %10s  %s\n", unit+"/event", counted, heading)
	var sum amount
	for i, name := range names {
		a := amounts[name]
		sum = sum.plus(a.count, a.total)
		if i < maxLines && a.count > 0 {
			fmt.Printf("  %12.1f %10.0f  %.160s\n", a.total/float64(events), a.count, name)
		}
	}
	fmt.Printf("  %12.1f %10.0f  in all\n\n", sum.total/float64(events), sum.count)
}

var (
	walRecord = regexp.MustCompile(`^rmgr: (\S+) +len \(rec/tot\): *\d+/ *(\d+),.*? desc: (\S+)`)
	walBlock  = regexp.MustCompile(`blkref #\d+: rel \d+/\d+/(\d+)`)
)

// walByRelation reads the WAL of a period with pg_waldump. A record counts for the relation of its first block.
func (s *subject) walByRelation(ctx context.Context, p period) (map[string]amount, error) {
	// pg_waldump reads files, and the switch writes the last records to them.
	if _, err := s.conn.Exec(ctx, `SELECT /* bench profile */ pg_switch_wal()`); err != nil {
		return nil, err
	}
	server := s.bench.server
	dump := server.Command(ctx, "pg_waldump", "--path", filepath.Join(server.Data(), "pg_wal"),
		"--start", p.from.lsn.String(), "--end", p.to.lsn.String())
	var stderr bytes.Buffer
	dump.Stderr = &stderr
	out, err := dump.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := dump.Start(); err != nil {
		return nil, err
	}
	amounts := make(map[string]amount)
	lines := bufio.NewScanner(out)
	lines.Buffer(nil, 64<<20)
	for lines.Scan() {
		record := walRecord.FindStringSubmatch(lines.Text())
		if record == nil {
			continue
		}
		relation := "(no relation)"
		if block := walBlock.FindStringSubmatch(lines.Text()); block != nil {
			node, _ := strconv.Atoi(block[1])
			relation = cmp.Or(p.to.details.relations[node], p.from.details.relations[node], "(truncated or dropped)")
		}
		size, _ := strconv.Atoi(record[2])
		name := fmt.Sprintf("%-40s %s %s", relation, record[1], record[3])
		amounts[name] = amounts[name].plus(1, float64((size+7)&^7)) // Records are aligned to 8 bytes.
	}
	out.Close()
	if err := firstError(lines.Err(), dump.Wait()); err != nil {
		return nil, fmt.Errorf("run pg_waldump: %w: %s", err, &stderr)
	}
	return amounts, nil
}
