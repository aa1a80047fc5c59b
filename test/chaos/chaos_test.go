// Package chaos injects faults into a relay, its Postgres and its receiver in a seeded random order, then compares
// committed with received events. For a long run: `make chaos DURATION=20m SEED=7`.
package chaos

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	toxiproxy "github.com/Shopify/toxiproxy/v2"
	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/postgres/temppostgres"
	"github.com/cdc-relay/cdc-relay/test/built"
	"github.com/cdc-relay/cdc-relay/test/seed"
)

// window is kept small, so that the bound on duplicates is meaningful.
const window = 500

// world is the state of one run.
type world struct {
	t        *testing.T
	random   *rand.Rand
	server   *temppostgres.Server
	proxy    *toxiproxy.Proxy
	program  string
	config   string // of the relay, through the proxy
	receiver *receiver
	history  *history
	relays   []*relay
	shards   int // initial number; 1 for an unsharded outbox
	log      *os.File

	faults int // each may duplicate the events in flight
}

func TestChaos(t *testing.T) {
	duration, err := time.ParseDuration(cmp.Or(os.Getenv("CDC_RELAY_CHAOS_DURATION"), "25s"))
	if err != nil {
		t.Fatalf("CDC_RELAY_CHAOS_DURATION: %v", err)
	}
	runSeed := seed.Value(t)
	t.Logf("repeat: make chaos SEED=%d DURATION=%s", runSeed, duration)
	w := newWorld(t, runSeed)
	writing, stopWriting := context.WithCancel(context.Background())
	written := w.history.write(writing, w.server.URL, runSeed, 4)
	watching, stopWatching := context.WithCancel(context.Background())
	watched := w.history.watchConfirmed(watching, w.server.URL)

	faults := make(map[string]int)
	for end := time.Now().Add(duration); time.Now().Before(end); {
		time.Sleep(time.Duration(200+w.random.IntN(1500)) * time.Millisecond) // faults strike at random moments
		faults[w.injectFault()]++
		if w.faults%20 == 0 {
			w.letCatchUp()
		}
	}
	w.receiver.behave()
	w.startRelays()
	stopWriting()
	<-written
	w.awaitAll()
	stopWatching()
	if violations := <-watched; len(violations) > 0 {
		t.Errorf("the confirmed position passed %d unsettled events, the first: %s", len(violations), violations[0])
	}
	t.Logf("faults: %v", faults)
	w.logRecords(w.history.verify(t, w.receiver, w.deadLetterIDs(), w.faults*window*max(1, w.shards)))
}

// deadLetterIDs returns the events that became dead letters. They were replayed, or the receiver accepted them after
// the relay had timed out.
func (w *world) deadLetterIDs() map[string]bool {
	late := make(map[string]bool)
	w.withServer(func(ctx context.Context, conn *pgx.Conn) {
		rows, err := conn.Query(
			ctx, `SELECT outbox_id FROM cdc_relay.dead_letters WHERE replay_id IS NOT NULL OR state = 'DEAD'`,
		)
		if err != nil {
			w.t.Fatal(err)
		}
		ids, err := pgx.CollectRows(rows, pgx.RowTo[string])
		if err != nil {
			w.t.Fatal(err)
		}
		for _, id := range ids {
			late[id] = true
		}
	})
	return late
}

func newWorld(t *testing.T, seed uint64) *world {
	t.Helper()
	dir := t.TempDir()
	w := &world{t: t, random: rand.New(rand.NewPCG(seed, 1)), receiver: newReceiver(t, seed), history: newHistory()}
	var err error
	if w.program, err = built.Program(dir); err != nil {
		t.Fatal(err)
	}
	if w.shards, err = strconv.Atoi(cmp.Or(os.Getenv("CDC_RELAY_CHAOS_SHARDS"), "1")); err != nil {
		t.Fatalf("CDC_RELAY_CHAOS_SHARDS: %v", err)
	}
	// fsync is on, because commits must survive when the server is killed.
	w.server, err = temppostgres.StartLocal(
		t.Context(),
		temppostgres.Options{
			BinDir: os.Getenv("CDC_RELAY_TEST_BIN_DIR"), Settings: map[string]string{"fsync": "on", "wal_sender_timeout": "5s"},
		},
	)
	if err != nil {
		t.Fatalf("this suite halts and kills its server, so it needs local server binaries: %v", err)
	}
	t.Cleanup(func() { w.server.Stop() })
	api := toxiproxy.NewServer(toxiproxy.NewMetricsContainer(nil), zerolog.Nop())
	w.proxy = toxiproxy.NewProxy(api, "postgres", "127.0.0.1:0", fmt.Sprintf("127.0.0.1:%d", w.server.Port()))
	if err := w.proxy.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.proxy.Stop)
	if w.log, err = os.Create(filepath.Join(dir, "relay.log")); err != nil {
		t.Fatal(err)
	}
	w.withServer(func(ctx context.Context, conn *pgx.Conn) {
		if _, err := conn.Exec(ctx, `CREATE TABLE witnesses (id uuid PRIMARY KEY)`); err != nil {
			t.Fatal(err)
		}
	})
	w.config = filepath.Join(dir, "cdc-relay.yaml")
	config := fmt.Sprintf(`
database: { url: "postgres://postgres@%s/postgres?sslmode=disable&connect_timeout=3" }
destinations:
  - { name: main, url: %q, secrets: [ %s ], allow_private_networks: true, timeout: 1s, concurrency: 32 }
retry: { inline: { attempts: 2, min_wait: 10ms, max_wait: 50ms }, schedule: [ 500ms, 1s, 1s ] }
circuit_breaker: { failure_share: 0.7, min_rounds: 50, pause: 1s }
window: { events: %d }
shutdown_timeout: 5s
log: { level: info }
slot: { shards: %d }
%s`, w.proxy.Listen, w.receiver.URL, secret, window, w.shards, w.outboxes())
	if err := os.WriteFile(w.config, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(w.program, "--config", w.config, "init").CombinedOutput(); err != nil {
		t.Fatalf("init: %v: %s", err, out)
	}
	t.Cleanup(func() {
		w.killRelays()
		w.log.Close()
		if t.Failed() {
			keep := filepath.Join(os.TempDir(), fmt.Sprintf("cdc-relay-chaos-%d.log", seed))
			if text, err := os.ReadFile(w.log.Name()); err == nil && os.WriteFile(keep, text, 0o600) == nil {
				t.Logf("the relays' log is in %s", keep)
			}
		}
	})
	w.startRelays()
	return w
}

// outboxes creates several outboxes if the run asks for them, and returns their config; otherwise "".
func (w *world) outboxes() string {
	if w.history.several = os.Getenv("CDC_RELAY_CHAOS_OUTBOXES") != ""; !w.history.several {
		return ""
	}
	w.withServer(func(ctx context.Context, conn *pgx.Conn) {
		if _, err := conn.Exec(ctx, `CREATE SCHEMA billing; CREATE TABLE billing.events (id bigserial PRIMARY KEY,
			account uuid, body text, created_at timestamptz, done boolean);
			CREATE SCHEMA tenant_7; CREATE TABLE tenant_7.events (id uuid PRIMARY KEY, aggregate_id uuid, payload jsonb,
			created_at timestamptz, processed_at timestamptz)`); err != nil {
			w.t.Fatal(err)
		}
	})
	return `outboxes:
  - { name: orders, table: outbox_events }
  - name: billing
    table: billing.events
    columns: { aggregate_type: "", aggregate_id: account, event_type: "", payload: body, processed_at: done }
  - { name: tenants, table: "tenant_*.events", columns: { aggregate_type: "", event_type: "" } }
  - { name: bare, message_prefix: outbox }
`
}

// letCatchUp pauses the faults so that the relay can catch up. With a large table, recreating a lost slot takes longer
// than the second between two faults.
func (w *world) letCatchUp() {
	w.receiver.behave()
	for deadline := time.Now().Add(2 * time.Minute); w.history.missing(w.receiver) > 2*window &&
		time.Now().Before(deadline); {
		time.Sleep(time.Second)
		w.replayDeadLetters()
	}
}

// replayDeadLetters replays the dead letters from the receiver's outages.
func (w *world) replayDeadLetters() {
	exec.Command(w.program, "--config", w.config, "dlq", "replay", "--all", "--detach").Run()
	w.startRelays()
}

// awaitAll replays dead letters until every committed event was accepted. It gives up after four minutes without
// progress.
func (w *world) awaitAll() {
	least, deadline := math.MaxInt, time.Now()
	for ; ; time.Sleep(time.Second) {
		missing := w.history.missing(w.receiver)
		if missing == 0 {
			return
		}
		if missing < least {
			least, deadline = missing, time.Now().Add(4*time.Minute)
		} else if time.Now().After(deadline) {
			break
		}
		w.replayDeadLetters()
	}
	w.logRecords(w.history.lost(w.receiver, 10))
}

// logRecords logs the database's records of missing or out-of-order events.
func (w *world) logRecords(ids []string) {
	if len(ids) == 0 {
		return
	}
	w.withServer(func(ctx context.Context, conn *pgx.Conn) {
		for _, id := range ids {
			var row, letter, delivery, position string
			err := conn.QueryRow(ctx, `SELECT coalesce((SELECT to_jsonb(o) - 'payload' FROM outbox_events o
				WHERE o.id::text = $1::text)::text, 'no row'),
				coalesce((SELECT jsonb_agg(to_jsonb(d) - 'payload') FROM cdc_relay.dead_letters d
				WHERE d.outbox_id = $1::text)::text, 'no dead letter'),
				coalesce((SELECT jsonb_agg(to_jsonb(d)) FROM cdc_relay.deliveries d WHERE d.outbox_id = $1::text)::text,
				'not delivered'),
				(SELECT jsonb_agg(to_jsonb(s)) FROM pg_replication_slots s)::text`, id).Scan(&row, &letter, &delivery, &position)
			w.t.Logf("%s: row %s; dead letter %s; delivery %s; slots %s; %v", id, row, letter, delivery, position, err)
		}
	})
}
