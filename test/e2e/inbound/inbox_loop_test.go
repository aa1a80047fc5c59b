package inbound

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres/temppostgres"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
	"github.com/cdc-relay/cdc-relay/test/seed"
)

// TestInboxLoopAppliesEachRowOnce sends outbox rows to the inbox of the same program through a proxy that repeats
// requests. Each row has one effect.
func TestInboxLoopAppliesEachRowOnce(t *testing.T) {
	t.Parallel()
	b := InboxSetup(t, EffectsHandler, "")
	inboxURL, err := url.Parse("http://" + b.Address)
	if err != nil {
		t.Fatal(err)
	}
	doubling := httptest.NewServer(duplicatingProxy(t, inboxURL))
	t.Cleanup(doubling.Close)
	b.AddConfig(t, b.Destination("inbox", doubling.URL+"/webhooks/shop"))
	b.RecordEffects(t)
	b.StartInbox(t)
	const rows = 300
	b.Exec(t, `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, event_type, payload)
		SELECT gen_random_uuid(), 'order', md5((i % 7)::text)::uuid, 'order.created',
		jsonb_build_object('type', 'order.created', 'order', (i % 7)::text) FROM generate_series(1, $1) i`, rows)
	await.For(t, "every row's effect", func() bool {
		return database.One[int](t, b.Database, `SELECT count(DISTINCT event_id)::int FROM effects`) == rows
	})
	b.AwaitConfirmed(t)
	type counts struct{ Rows, Effects, Matched, Duplicates int }
	got := database.Row[counts](t, b.Database, `SELECT (SELECT count(*)::int FROM webhook_inbox),
		(SELECT count(*)::int FROM effects),
		(SELECT count(*)::int FROM effects e JOIN outbox_events o ON o.id::text = e.event_id),
		(SELECT sum(duplicate_count)::int FROM webhook_inbox)`)
	if got.Rows != rows || got.Effects != rows || got.Matched != rows {
		t.Errorf("%+v, want %d of each", got, rows)
	}
	if got.Duplicates == 0 {
		t.Error("no request was duplicated, so the test proves nothing")
	}
}

func TestRecipeForAnotherRelayKeepsTypeAndOrder(t *testing.T) {
	t.Parallel()
	b := InboxSetup(t, "", "")
	b.Configure(t, b.DocumentedInbox(t, "providers.md", "Another cdc-relay", Secret)+EffectsHandler+
		b.Destination("inbox", "http://"+b.Address+"/webhooks/payments"))
	b.RecordEffects(t)
	b.StartInbox(t)
	b.AwaitConfirmed(t)
	b.Exec(t, `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, event_type, payload)
		SELECT gen_random_uuid(), 'payment', md5('7')::uuid, 'payment.captured', '{"type": "card"}'
		FROM generate_series(1, 40)`)
	b.AwaitTrue(t, `SELECT count(*) = 40 FROM effects`)
	got := database.One[string](t, b.Database, `SELECT concat_ws(' ', min(e.event_type), count(DISTINCT entity),
		array_agg(n ORDER BY n) = array_agg(n ORDER BY seq))
		FROM effects e JOIN webhook_inbox ON partner_event_id = event_id`)
	if got != "payment.captured 1 t" {
		t.Errorf("type, entities and order are %q", got)
	}
}

// duplicatingProxy forwards each request, every second one twice. For every tenth event it reports one false failure.
func duplicatingProxy(t *testing.T, to *url.URL) http.Handler {
	var n atomic.Int64
	var known sync.Map
	return http.HandlerFunc(func(w http.ResponseWriter, h *http.Request) {
		body, err := io.ReadAll(h.Body)
		if err != nil {
			return
		}
		count := n.Add(1)
		var status int
		for range 1 + count%2 {
			request, err := http.NewRequest(h.Method, to.String()+h.URL.Path, strings.NewReader(string(body)))
			if err != nil {
				t.Error(err)
				return
			}
			request.Header = h.Header.Clone()
			status, _, _ = Post(request)
		}
		_, again := known.LoadOrStore(h.Header.Get("webhook-id"), true)
		if status == 0 || count%10 == 0 && !again {
			status = http.StatusBadGateway
		}
		w.WriteHeader(status)
	})
}

// TestInboxForwardsToHandlerURL forwards events to a service, signed and with an idempotency key. The answer
// decides the event's status.
func TestInboxForwardsToHandlerURL(t *testing.T) {
	t.Parallel()
	b := InboxSetup(t, "", "")
	b.Receiver.RespondWith(func(w http.ResponseWriter, r Request) {
		switch r.Header.Get("Cdc-Relay-Event-Type") {
		case "early":
			w.WriteHeader(http.StatusTooEarly)
		case "broken":
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	b.ConfigureInbox(
		t,
		fmt.Sprintf(
			"  processing: { handler: { url: %q, secrets: [ %s ] }, schedule: [ 50ms ], defer: { every: 1h } }\n",
			b.Receiver.URL, Secret,
		),
		"",
	)
	b.StartInbox(t)
	for _, kind := range []string{"fine", "early", "broken"} {
		b.Deliver(t, kind+"-1", fmt.Sprintf(`{"type":%q,"order":%q}`, kind, kind))
	}
	b.AwaitStatus(t, "fine-1", "PROCESSED", "APPLIED")
	b.AwaitStatus(t, "early-1", "DEFERRED", "")
	b.AwaitStatus(t, "broken-1", "QUARANTINED", "")
	if bad := b.Receiver.BadSignatures(); len(bad) > 0 {
		t.Errorf("signatures that don't verify: %v", bad)
	}
	for _, r := range b.Receiver.Requests() {
		if r.Header.Get("Cdc-Relay-Event-Id") != "fine-1" {
			continue
		}
		id := database.One[string](t, b.Database, `SELECT id::text FROM webhook_inbox WHERE partner_event_id = 'fine-1'`)
		if r.ID() != id || r.Header.Get("Cdc-Relay-Partner") != "shop" || !strings.Contains(r.Body, `"fine"`) {
			t.Errorf("forwarded %v %s, want idempotency key %s", r.Header, r.Body, id)
		}
	}
}

// TestInboxReloadsSecretsOnSIGHUP changes a partner's secret without a restart.
func TestInboxReloadsSecretsOnSIGHUP(t *testing.T) {
	t.Parallel()
	b := InboxSetup(t, "", "")
	r := b.StartInbox(t)
	b.ReplaceConfig(t, Secret, "whsec_YW5vdGhlciBzZWNyZXQgb2YgdGhlIHRlc3Rz")
	b.Deliver(t, "before", `{"type":"x"}`)
	r.Cmd.Process.Signal(syscall.SIGHUP)
	await.For(t, "the old secret to be refused", func() bool {
		status, _, _ := Post(b.Signed(t, "after", `{"type":"x"}`))
		return status == http.StatusUnauthorized
	})
	r.Stop(t)
}

// TestInboxWithoutDestinationsNeedsNoSlot expects init to create no slot for a config without destinations, and
// --print-sql to print working statements.
func TestInboxWithoutDestinationsNeedsNoSlot(t *testing.T) {
	t.Parallel()
	b := InboxSetupEmpty(t, "", "")
	code, out, errs := b.Run(t, "init")
	if code != 0 || !strings.Contains(out, "inbox public.webhook_inbox") {
		t.Fatalf("init: exit code %d\n%s%s", code, out, errs)
	}
	if n := database.One[int](t, b.Database, `SELECT count(*)::int FROM pg_replication_slots
		WHERE database = current_database()`); n != 0 {
		t.Errorf("%d slots, want none", n)
	}
	statements := b.MustRun(t, "init", "--print-sql")
	other := database.New(t)
	other.Exec(t, statements)
	if n := database.One[int](t, other, `SELECT count(*)::int FROM webhook_inbox`); n != 0 {
		t.Errorf("%d rows in a fresh inbox", n)
	}
	if code, out, _ := b.Run(t, "doctor"); code != 0 {
		t.Errorf("doctor: exit code %d\n%s", code, out)
	}
	if code, _, errs := b.Run(t, "status"); code != 0 {
		t.Errorf("status: exit code %d\n%s", code, errs)
	}
}

// TestInboxAnswers503WhilePostgresIsKilled kills Postgres while webhooks arrive. Exactly the acknowledged ones are
// stored; the others get 503 and are accepted later.
func TestInboxAnswers503WhilePostgresIsKilled(t *testing.T) {
	long.Test(t)
	t.Parallel()
	server, err := temppostgres.StartLocal(
		t.Context(),
		temppostgres.Options{BinDir: os.Getenv("CDC_RELAY_TEST_BIN_DIR"), Settings: map[string]string{"fsync": "on"}},
	)
	if err != nil {
		t.Fatalf("this test kills its server, so it needs local server binaries: %v", err)
	}
	t.Cleanup(func() { server.Stop() })
	b := &InboxTestbed{Testbed: &Testbed{Database: database.On(t, server.URL), Receiver: NewReceiver(t)}}
	b.ConfigureInbox(t, "", "")
	b.StartInbox(t)
	kills, moments := Repetitions(t, 5), seed.Random(t, 0)
	var next, acknowledged atomic.Int64
	for range kills {
		var posting sync.WaitGroup
		refused := make(chan string, 4)
		for range cap(refused) {
			posting.Go(func() { refused <- postUntilRefused(t, b, &next, &acknowledged) })
		}
		killAt := acknowledged.Load() + moments.Int64N(200)
		await.For(t, "webhooks to be acknowledged", func() bool { return acknowledged.Load() >= killAt })
		if err := database.Kill(server); err != nil {
			t.Fatal(err)
		}
		posting.Wait()
		if err := server.StartAgain(t.Context()); err != nil {
			t.Fatal(err)
		}
		for range cap(refused) { // partners retry unacknowledged webhooks
			id := <-refused
			await.For(t, "webhook "+id+" to be acknowledged", func() bool {
				status, _, _ := Post(b.Signed(t, id, `{"type":"x"}`))
				return status == http.StatusOK
			})
			acknowledged.Add(1)
		}
	}
	conn, err := pgx.Connect(t.Context(), b.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	var stored int64
	if err := conn.QueryRow(t.Context(), `SELECT count(*) FROM webhook_inbox`).Scan(&stored); err != nil {
		t.Fatal(err)
	}
	if stored != acknowledged.Load() {
		t.Errorf("%d webhooks are acknowledged and %d stored, want as many", acknowledged.Load(), stored)
	}
}

// postUntilRefused posts webhooks until one gets 503 with a Retry-After, and returns that one's id.
func postUntilRefused(t *testing.T, b *InboxTestbed, next, acknowledged *atomic.Int64) (id string) {
	for {
		id := fmt.Sprintf("evt-%d", next.Add(1))
		status, text, header := Post(b.Signed(t, id, `{"type":"x"}`))
		switch {
		case status == http.StatusOK:
			acknowledged.Add(1)
		case status == http.StatusServiceUnavailable && header.Get("Retry-After") != "":
			return id
		default:
			t.Errorf("got %d %q, Retry-After %q, want 503 with a Retry-After", status, text, header.Get("Retry-After"))
			return id
		}
	}
}

// TestInboxExampleProgram runs the example that embeds the package.
func TestInboxExampleProgram(t *testing.T) {
	t.Parallel()
	d, address := database.New(t), ports.Free(t)
	binary := filepath.Join(t.TempDir(), "example")
	if out, err := exec.Command("go", "build", "-o", binary, "../../../inbox/example").CombinedOutput(); err != nil {
		t.Fatalf("build the example: %v\n%s", err, out)
	}
	cmd := exec.Command(binary)
	cmd.Env = append(os.Environ(), "DATABASE_URL="+d.URL+"&pool_max_conns=2", "STRIPE_SECRET=whsec_example",
		"LISTEN="+address)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	send := func(n int) int {
		body := fmt.Sprintf(`{"id":"evt_%d","type":"invoice.paid","data":{"object":{"id":"in_%[1]d","amount_paid":1200}}}`, n)
		now := fmt.Sprint(time.Now().Unix())
		mac := hmac.New(sha256.New, []byte("whsec_example"))
		mac.Write([]byte(now + "." + body))
		request, err := http.NewRequest(http.MethodPost, "http://"+address+"/webhooks/stripe", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Stripe-Signature", "t="+now+",v1="+hex.EncodeToString(mac.Sum(nil)))
		status, _, _ := Post(request)
		return status
	}
	await.For(t, "the example to accept a webhook", func() bool { return send(1) == http.StatusOK })
	send(1)
	await.For(t, "the webhook's effect", func() bool {
		return database.One[int](t, d, `SELECT count(*)::int FROM webhook_inbox WHERE status = 'PROCESSED'`) == 1
	})
	type effect struct {
		Count int
		Cents int64
	}
	if got := database.Row[effect](t, d, `SELECT count(*)::int, sum(cents)::bigint FROM paid_invoices`); got.Count != 1 ||
		got.Cents != 1200 {
		t.Errorf("%+v, want one invoice of 1200 cents", got)
	}
	d.Exec(t, `BEGIN; LOCK paid_invoices`)
	send(2)
	send(3)
	await.For(t, "both workers to hold a connection", func() bool {
		return database.One[int](t, d, `SELECT count(*) FROM pg_locks
			WHERE relation = 'paid_invoices'::regclass AND NOT granted`) == 2
	})
	if status := send(4); status != http.StatusOK {
		t.Errorf("while the workers are busy, a webhook gets %d", status)
	}
	d.Exec(t, `COMMIT`)
	cmd.Process.Signal(syscall.SIGTERM)
	if err := cmd.Wait(); err != nil {
		t.Errorf("the example ended with %v after SIGTERM", err)
	}
}
