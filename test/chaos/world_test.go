package chaos

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres/temppostgres"
	"github.com/cdc-relay/cdc-relay/test/built"
)

// world is the state of one run. Only the test's goroutine calls its methods.
type world struct {
	t       *testing.T
	random  *rand.Rand
	program string
	config  string // of the relay, through the proxy
	shards  int    // initial number; 1 for an unsharded outbox
	log     *os.File

	disk     *disk
	server   *temppostgres.Server
	proxy    *proxy
	relays   []*relay
	receiver *receiver
	queue    *queue
	partner  *partner
	history  *history

	restartAt time.Time // No relay is replaced earlier, so that failing starts don't occupy the machine.
	lasting   []lasting
	faults    faultCounts
}

const configTemplate = `
database: { url: "postgres://postgres@%[1]s/postgres?sslmode=disable&connect_timeout=3" }
destinations:
  - { name: main, url: %[2]q, secrets: [ %[3]s ], allow_private_networks: true, timeout: 1s, concurrency: 32 }
  - { name: queue, kind: redis, url: %[4]q, allow_private_networks: true, timeout: 1s }
retry: { inline: { attempts: 2, min_wait: 10ms, max_wait: 50ms }, schedule: [ 500ms, 1s, 1s ] }
circuit_breaker: { failure_share: 0.7, min_rounds: 50, pause: 1s }
window: { events: %[5]d }
delivery_log: { retention: %[6]s }
shutdown_timeout: 5s
log: { level: info }
slot: { shards: %[7]d }
inbox:
  listen: "${CHAOS_INBOX}"
  partners: [ { name: hub, preset: github, secrets: [ %[3]s ], entity_key: [ "json:entity" ] } ]
  # Later events would overtake a quarantined one, so there are more attempts than faults can use up.
  processing: { workers: 4, handler: { function: public.apply }, schedule: [ 100ms%[8]s ] }
`

func newWorld(t *testing.T, seed uint64) *world {
	t.Helper()
	dir := t.TempDir()
	w := &world{
		t: t, random: rand.New(rand.NewPCG(seed, 1)), history: newHistory(), disk: newDisk(t),
		receiver: newReceiver(t, seed), queue: newQueue(t), partner: newPartner(t),
		faults: faultCounts{byName: make(map[string]int)},
	}
	var err error
	if w.program, err = built.Program(dir); err != nil {
		t.Fatal(err)
	}
	if w.shards, err = strconv.Atoi(cmp.Or(os.Getenv("CDC_RELAY_CHAOS_SHARDS"), "1")); err != nil {
		t.Fatalf("CDC_RELAY_CHAOS_SHARDS: %v", err)
	}
	w.startPostgres()
	w.proxy = newProxy(t, fmt.Sprintf("127.0.0.1:%d", w.server.Port()))
	if w.log, err = os.Create(filepath.Join(dir, "relay.log")); err != nil {
		t.Fatal(err)
	}
	w.exec(`CREATE TABLE witnesses (id uuid PRIMARY KEY); CREATE TABLE ballast (filling text)`)
	w.config = filepath.Join(dir, "cdc-relay.yaml")
	config := fmt.Sprintf(configTemplate, w.proxy.address, w.receiver.URL, secret, w.queue.URL(), window, retention,
		w.shards, strings.Repeat(", 1s", 19)) + w.outboxes()
	if err := os.WriteFile(w.config, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := w.command(t.Context(), "init").CombinedOutput(); err != nil {
		t.Fatalf("init: %v: %s", err, out)
	}
	w.exec(inboxSchema + wereDeadSchema)
	t.Cleanup(func() {
		w.killRelays()
		w.log.Close()
		keep := filepath.Join(os.TempDir(), fmt.Sprintf("cdc-relay-chaos-%d.log", seed))
		if text, err := os.ReadFile(w.log.Name()); t.Failed() && err == nil && os.WriteFile(keep, text, 0o600) == nil {
			t.Logf("the log of the relays and the faults is in %s", keep)
		}
	})
	w.superviseRelays()
	return w
}

func (w *world) startPostgres() {
	usual := os.TempDir()
	w.t.Setenv("TMPDIR", w.disk.path) // The server's files go there.
	defer w.t.Setenv("TMPDIR", usual)
	server, err := temppostgres.StartLocal(w.t.Context(), temppostgres.Options{
		BinDir: os.Getenv("CDC_RELAY_TEST_BIN_DIR"),
		// A recycled WAL file would need no space on a full disk.
		Settings: map[string]string{"fsync": "on", "wal_sender_timeout": "5s", "max_wal_size": "128MB", "wal_recycle": "off"},
	})
	if err != nil {
		w.t.Fatalf("this suite halts and kills its server, so it needs local server binaries: %v", err)
	}
	w.server = server
	w.t.Cleanup(func() { server.Stop() })
}

// outboxes creates several outboxes if the run asks for them, and returns their config; otherwise that of the
// default outbox.
func (w *world) outboxes() string {
	if w.history.several = os.Getenv("CDC_RELAY_CHAOS_OUTBOXES") != ""; !w.history.several {
		return fmt.Sprintf("outbox: { retention: %s }\n", retention)
	}
	w.exec(`CREATE SCHEMA billing; CREATE TABLE billing.events (id bigserial PRIMARY KEY,
			account uuid, body text, created_at timestamptz, done boolean);
			CREATE SCHEMA tenant_7; CREATE TABLE tenant_7.events (id uuid PRIMARY KEY, aggregate_id uuid, payload jsonb,
			created_at timestamptz, processed_at timestamptz)`)
	return fmt.Sprintf(`outboxes:
  - { name: orders, table: outbox_events, retention: %s }
  - name: billing
    table: billing.events
    columns: { aggregate_type: "", aggregate_id: account, event_type: "", payload: body, processed_at: done }
  - { name: tenants, table: "tenant_*.events", columns: { aggregate_type: "", event_type: "" } }
  - { name: bare, message_prefix: outbox }
`, retention)
}

func (w *world) destinations() []*arrivals { return []*arrivals{w.receiver.arrivals, w.queue.arrivals} }

// command returns a command of the program.
func (w *world) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, w.program, append([]string{"--config", w.config}, args...)...)
	cmd.Env = append(os.Environ(), "CHAOS_INBOX="+w.partner.addresses[0])
	return cmd
}

// note writes a line between those of the relays.
func (w *world) note(format string, args ...any) {
	fmt.Fprintf(w.log, "chaos %s: %s\n", time.Now().UTC().Format(time.TimeOnly+".000"), fmt.Sprintf(format, args...))
}

// withServer calls do with a connection that bypasses the proxy.
func (w *world) withServer(do func(context.Context, *pgx.Conn)) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	conn, err := pgx.Connect(ctx, w.server.URL)
	if err != nil {
		w.t.Fatalf("connect to Postgres: %v", err)
	}
	defer conn.Close(ctx)
	do(ctx, conn)
}

func (w *world) exec(sql string) {
	w.withServer(func(ctx context.Context, conn *pgx.Conn) {
		if _, err := conn.Exec(ctx, sql); err != nil {
			w.t.Fatalf("%s: %v", sql, err)
		}
	})
}

// selectAll returns the only column of a query.
func selectAll[T any](w *world, sql string, args ...any) (all []T) {
	w.withServer(func(ctx context.Context, conn *pgx.Conn) {
		rows, _ := conn.Query(ctx, sql, args...) // CollectRows returns the error.
		var err error
		if all, err = pgx.CollectRows(rows, pgx.RowTo[T]); err != nil {
			w.t.Fatalf("%s: %v", sql, err)
		}
	})
	return all
}
