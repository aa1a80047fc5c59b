// Command bench measures the relay, as a user runs it, against a Postgres of its
// own and receivers on this machine, and prints the figures as ratios within one
// run. `make bench` runs it.
//
//	cost     the WAL and the CPU time that the relay adds to Postgres, beside pollers
//	soak     a long steady load with retention, an outage and an open snapshot, minute by minute
//	upgrade  from the baseline to this program and back, under load
//	real     receivers that are small, distant, limited or instant: the time over the least possible
//	sending  a backlog over HTTPS with default settings, beside River
//	drain    a backlog: the relay ─ a bare client ─ polling relays, one after the other, to one receiver
//	steady   a rate: commit to receipt, and what watching and the admin page add
//	uneven   an import, a hot aggregate, a slow response, a fan-out: the wait of other events, and the cost
//	scale    one more destination, parked rows, a long replay, a transaction of a million rows
//	   └─► goals: ratios, the median of the rounds, each with its bound
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/postgres/temppostgres"
)

const onlyUsage = `what to measure: all, soak, upgrade, or some of these with commas between:
cost, or its rows (wal, cpu500, cpu50, busy, outage, return);
goals, or single ones (sending, drain, payloads, batches, latency, wide, rows, versions, queues, memory, large);
receivers, barrier, scale, bodies, neighbour, other-work, import, tenants, uneven, replay, tail, shards,
growth, beyond-limit, endpoints, databases, outboxes, peers, inbox, inbox-goals, secrets, woken, idle`

func main() {
	b, client := &bench{}, bareOptions{connections: 64}
	only := flag.String("only", "cost,goals", onlyUsage)
	flag.IntVar(&b.events, "events", 100_000, "events of a backlog")
	flag.IntVar(&b.rounds, "rounds", 5, "rounds or pairs, whose medians are printed")
	flag.StringVar(&b.program, "program", "", "the program to measure; built from this tree when empty")
	flag.StringVar(&b.against, "against", "", "another program to compare with in alternating pairs, instead of -only")
	flag.StringVar(&b.baseline, "baseline", "", "a release's program, for cost, inbox-goals, other-work, import, upgrade")
	flag.StringVar(&b.config, "config", "", "with sending, cost, soak and uneven: more YAML, as 'settle: {max_delay: 1s}'")
	flag.BoolVar(&b.profile, "profile", false,
		"with cost, soak and uneven: print WAL by relation, time by statement and CPU by backend; distorts CPU figures")
	flag.DurationVar(&b.window, "window", 10*time.Second,
		"length of a CPU measurement of cost, and of a phase of upgrade or uneven")
	flag.DurationVar(&b.length, "length", 30*time.Minute, "with -only soak: the length of its three thirds")
	flag.IntVar(&b.rate, "rate", commitsPerSecond, "with -only soak or upgrade: commits a second")
	flag.IntVar(&b.logRows, "log-rows", 5_000_000, "with -only upgrade: rows of the delivery log")
	flag.StringVar(&b.sendingNames, "sending", "all",
		"with sending: the cases, of instant, 20ms, 200ms, 500-endpoints, 500-endpoints-200ms and 100kB")
	flag.StringVar(&b.protocols, "protocols", "all", "with sending: TLS for HTTP/1.1, or HTTP2")
	flag.StringVar(&b.profiles, "profiles", "", "with sending: folder for the relay's pprof profiles; distorts figures")
	flag.BoolVar(&b.statements, "statements", false, "print what each SQL statement has cost; distorts other figures")
	flag.StringVar(&b.plot, "plot", "", "file for the plot of scale, an SVG")
	flag.StringVar(&b.receivers.cases, "receivers", "small,eight,changing,limited,rate_limit,distant,varying,instant",
		"with -only receivers: the cases; gunicorn is another, and needs gunicorn and nginx")
	flag.StringVar(&b.receivers.concurrency, "concurrency", "default",
		"with -only receivers: default, auto or a number, or several with commas between")
	flag.IntVar(&b.receivers.shards, "shards", 1, "with -only receivers: the number of shards")
	flag.DurationVar(&b.limit, "limit", 5*time.Minute, "with -only receivers or uneven: when to give a wait up")
	flag.StringVar(&b.unevenOptions.cases, "uneven", "own,shared,hot,stall,fan-out", "with -only uneven: the cases")
	flag.StringVar(&b.unevenOptions.imports, "imports", "20000,100000", "with -only uneven: the sizes of own and shared")
	flag.StringVar(&client.url, "client", "", "be the bare client: send -events requests to this URL")
	flag.StringVar(&client.ca, "ca", "", "with -client: file of the receiver's certificate")
	over := flag.String("over", string(overCleartext), "with -client: http1, TLS or HTTP2")
	size := flag.Int("size", len(payload), "with -client: bytes of a payload")
	flag.Parse()
	debug.SetGCPercent(400) // the receiver's garbage collection is not part of the measurement
	var err error
	if client.url != "" {
		client.requests, client.over, client.body = b.events, protocol(*over), []byte(payloadOf(*size))
		err = sendBare(context.Background(), client)
	} else {
		// The first signal lets run stop its servers. A second one ends the process at once.
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		context.AfterFunc(ctx, stop)
		err = run(ctx, b, *only)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func build(program, linkerFlags string) error {
	out, err := exec.Command("go", "build", "-ldflags", linkerFlags, "-o", program, "./cmd/cdc-relay").CombinedOutput()
	if err != nil {
		return fmt.Errorf("build the program: %w: %s", err, out)
	}
	return nil
}

// bench is the environment of one run.
type bench struct {
	program string
	against string
	dir     string
	server  *temppostgres.Server
	events  int
	rounds  int
	plot    string

	baseline string
	config   string
	profile  bool
	window   time.Duration
	length   time.Duration
	limit    time.Duration
	rate     int
	logRows  int

	receivers               receiverOptions
	unevenOptions           unevenOptions
	sendingNames, protocols string
	profiles                string
	statements              bool
	drainedAt               float64 // events a second of the last drain
}

// onOwnServer returns a copy of the bench with a new server, which the caller stops.
func (b *bench) onOwnServer(ctx context.Context, settings map[string]string) (*bench, error) {
	all := map[string]string{"fsync": "on"}
	if b.statements || b.profile {
		all["shared_preload_libraries"] = "pg_stat_statements"
		all["pg_stat_statements.track_planning"] = "on"
	}
	if b.profile {
		all["wal_keep_size"] = "4GB" // for pg_waldump
	}
	maps.Copy(all, settings)
	server, err := temppostgres.StartLocal(ctx, temppostgres.Options{Settings: all})
	if err != nil {
		return nil, err
	}
	own := *b
	own.server = server
	return &own, nil
}

// withProgram returns a copy of the bench that runs another program.
func (b *bench) withProgram(program string) *bench {
	other := *b
	other.program = program
	return &other
}

func run(ctx context.Context, b *bench, only string) error {
	if min(b.events, b.rounds, b.rate) < 1 || b.window <= 0 {
		return errors.New("-events, -rounds, -rate and -window must be above 0")
	}
	dir, err := os.MkdirTemp("", "cdc-relay-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if b.program == "" {
		b.program = filepath.Join(dir, "cdc-relay")
		if err := build(b.program, ""); err != nil {
			return err
		}
	}
	b.dir = dir
	names := strings.Split(only, ",")
	// These parts start their own servers, so they run before the shared one exists.
	if b.against == "" {
		switch only {
		case "soak":
			return b.soak(ctx)
		case "upgrade":
			return b.upgrade(ctx)
		}
		if err := b.costTable(ctx, names); err != nil {
			return fmt.Errorf("cost: %w", err)
		}
		names = slices.DeleteFunc(names, isCostName)
		if len(names) == 0 {
			return nil
		}
	}
	b, err = b.onOwnServer(ctx, nil)
	if err != nil {
		return err
	}
	defer b.server.Stop()
	fmt.Printf("PostgreSQL %s from %s, fsync on\n", b.server.Version, b.server.From)
	if b.against != "" {
		return b.compareWith(ctx, b.against)
	}
	return b.measureParts(ctx, names)
}

// measureParts measures the named parts. The names that are left select goals.
func (b *bench) measureParts(ctx context.Context, names []string) error {
	parts := []struct {
		name    string
		measure func(context.Context) error
	}{
		{"goals", func(ctx context.Context) error { return b.againstGoals(ctx, "goals") }},
		{"receivers", b.realReceivers},
		{"barrier", b.barrier},
		{"scale", b.scale},
		{"bodies", b.bodies},
		{"neighbour", b.deadNeighbour},
		{"other-work", b.besideOtherWork},
		{"import", b.largeImport},
		{"tenants", b.tenantTrouble},
		{"uneven", b.uneven},
		{"growth", b.growth},
		{"beyond-limit", b.beyondLimit},
		{"endpoints", b.manyEndpoints},
		{"replay", b.besideReplay},
		{"tail", b.besideTail},
		{"shards", b.shards},
		{"databases", b.databases},
		{"outboxes", b.outboxes},
		{"peers", b.peers},
		{"inbox", b.inbox},
		{"inbox-goals", b.inboxGoals},
		{"secrets", b.inboxSecrets},
		{"woken", b.woken},
		{"idle", b.idle},
	}
	left := slices.Clone(names)
	for _, part := range parts {
		selects := func(name string) bool {
			return name == "all" || name == part.name || "inbox-"+name == part.name // goals includes inbox-goals.
		}
		if !slices.ContainsFunc(names, selects) {
			continue
		}
		if err := part.measure(ctx); err != nil {
			return fmt.Errorf("%s: %w", part.name, err)
		}
		left = slices.DeleteFunc(left, selects)
	}
	if len(left) == 0 {
		return nil
	}
	return b.againstGoals(ctx, left...)
}
