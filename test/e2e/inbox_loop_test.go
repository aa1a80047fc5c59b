package e2e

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
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
	"github.com/cdc-relay/cdc-relay/test/seed"
)

// TestInboxLoopAppliesEachRowOnce sends outbox rows to the inbox of the same program through a proxy that repeats
// requests. Each row has one effect.
func TestInboxLoopAppliesEachRowOnce(t *testing.T) {
	t.Parallel()
	b := inboxSetup(t, effectsHandler, "")
	inboxURL, err := url.Parse("http://" + b.address)
	if err != nil {
		t.Fatal(err)
	}
	doubling := httptest.NewServer(duplicatingProxy(t, inboxURL))
	t.Cleanup(doubling.Close)
	b.addConfig(t, b.destination("inbox", doubling.URL+"/webhooks/shop"))
	b.recordEffects(t)
	b.startInbox(t)
	const rows = 300
	b.Exec(t, `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, event_type, payload)
		SELECT gen_random_uuid(), 'order', md5((i % 7)::text)::uuid, 'order.created',
		jsonb_build_object('type', 'order.created', 'order', (i % 7)::text) FROM generate_series(1, $1) i`, rows)
	await.For(t, "every row's effect", func() bool {
		return database.One[int](t, b.Database, `SELECT count(DISTINCT event_id)::int FROM effects`) == rows
	})
	b.awaitConfirmed(t)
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
	b := inboxSetup(t, "", "")
	b.configure(t, b.documentedInbox(t, "providers.md", "Another cdc-relay", secret)+effectsHandler+
		b.destination("inbox", "http://"+b.address+"/webhooks/payments"))
	b.recordEffects(t)
	b.startInbox(t)
	b.awaitConfirmed(t)
	b.Exec(t, `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, event_type, payload)
		SELECT gen_random_uuid(), 'payment', md5('7')::uuid, 'payment.captured', '{"type": "card"}'
		FROM generate_series(1, 40)`)
	b.awaitTrue(t, `SELECT count(*) = 40 FROM effects`)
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
			status, _, _ = post(request)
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
	b := inboxSetup(t, "", "")
	b.receiver.respondWith(func(w http.ResponseWriter, r request) {
		switch r.header.Get("Cdc-Relay-Event-Type") {
		case "early":
			w.WriteHeader(http.StatusTooEarly)
		case "broken":
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	b.configureInbox(
		t,
		fmt.Sprintf(
			"  processing: { handler: { url: %q, secrets: [ %s ] }, schedule: [ 50ms ], defer: { every: 1h } }\n",
			b.receiver.URL, secret,
		),
		"",
	)
	b.startInbox(t)
	for _, kind := range []string{"fine", "early", "broken"} {
		b.deliver(t, kind+"-1", fmt.Sprintf(`{"type":%q,"order":%q}`, kind, kind))
	}
	b.awaitStatus(t, "fine-1", "PROCESSED", "APPLIED")
	b.awaitStatus(t, "early-1", "DEFERRED", "")
	b.awaitStatus(t, "broken-1", "QUARANTINED", "")
	if bad := b.receiver.badSignatures(); len(bad) > 0 {
		t.Errorf("signatures that don't verify: %v", bad)
	}
	for _, r := range b.receiver.requests() {
		if r.header.Get("Cdc-Relay-Event-Id") != "fine-1" {
			continue
		}
		id := database.One[string](t, b.Database, `SELECT id::text FROM webhook_inbox WHERE partner_event_id = 'fine-1'`)
		if r.id() != id || r.header.Get("Cdc-Relay-Partner") != "shop" || !strings.Contains(r.body, `"fine"`) {
			t.Errorf("forwarded %v %s, want idempotency key %s", r.header, r.body, id)
		}
	}
}

// TestInboxReloadsSecretsOnSIGHUP changes a partner's secret without a restart.
func TestInboxReloadsSecretsOnSIGHUP(t *testing.T) {
	t.Parallel()
	b := inboxSetup(t, "", "")
	r := b.startInbox(t)
	b.replaceConfig(t, secret, "whsec_YW5vdGhlciBzZWNyZXQgb2YgdGhlIHRlc3Rz")
	b.deliver(t, "before", `{"type":"x"}`)
	r.cmd.Process.Signal(syscall.SIGHUP)
	await.For(t, "the old secret to be refused", func() bool {
		status, _, _ := post(b.signed(t, "after", `{"type":"x"}`))
		return status == http.StatusUnauthorized
	})
	r.stop(t)
}

// TestInboxWithoutDestinationsNeedsNoSlot expects init to create no slot for a config without destinations, and
// --print-sql to print working statements.
func TestInboxWithoutDestinationsNeedsNoSlot(t *testing.T) {
	t.Parallel()
	b := inboxSetup(t, "", "")
	code, out, errs := b.run(t, "init")
	if code != 0 || !strings.Contains(out, "inbox public.webhook_inbox") {
		t.Fatalf("init: exit code %d\n%s%s", code, out, errs)
	}
	if n := database.One[int](t, b.Database, `SELECT count(*)::int FROM pg_replication_slots
		WHERE database = current_database()`); n != 0 {
		t.Errorf("%d slots, want none", n)
	}
	statements := b.mustRun(t, "init", "--print-sql")
	other := database.New(t)
	other.Exec(t, statements)
	if n := database.One[int](t, other, `SELECT count(*)::int FROM webhook_inbox`); n != 0 {
		t.Errorf("%d rows in a fresh inbox", n)
	}
	if code, out, _ := b.run(t, "doctor"); code != 0 {
		t.Errorf("doctor: exit code %d\n%s", code, out)
	}
	if code, _, errs := b.run(t, "status"); code != 0 {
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
	b := &inboxTestbed{testbed: &testbed{Database: database.On(t, server.URL), receiver: newReceiver(t)}}
	b.configureInbox(t, "", "")
	b.startInbox(t)
	kills, moments := repetitions(t, 5), seed.Random(t, 0)
	var next, acknowledged atomic.Int64
	for range kills {
		var posting sync.WaitGroup
		refused := make(chan string, 4)
		for range cap(refused) {
			posting.Go(func() { refused <- b.postUntilRefused(t, &next, &acknowledged) })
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
				status, _, _ := post(b.signed(t, id, `{"type":"x"}`))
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
func (b *inboxTestbed) postUntilRefused(t *testing.T, next, acknowledged *atomic.Int64) (id string) {
	for {
		id := fmt.Sprintf("evt-%d", next.Add(1))
		status, text, header := post(b.signed(t, id, `{"type":"x"}`))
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
	if out, err := exec.Command("go", "build", "-o", binary, "../../inbox/example").CombinedOutput(); err != nil {
		t.Fatalf("build the example: %v\n%s", err, out)
	}
	cmd := exec.Command(binary)
	cmd.Env = append(os.Environ(), "DATABASE_URL="+d.URL, "STRIPE_SECRET=whsec_example", "LISTEN="+address)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	body := `{"id":"evt_1","type":"invoice.paid","data":{"object":{"id":"in_1","amount_paid":1200}}}`
	send := func() int {
		now := fmt.Sprint(time.Now().Unix())
		mac := hmac.New(sha256.New, []byte("whsec_example"))
		mac.Write([]byte(now + "." + body))
		request, err := http.NewRequest(http.MethodPost, "http://"+address+"/webhooks/stripe", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Stripe-Signature", "t="+now+",v1="+hex.EncodeToString(mac.Sum(nil)))
		status, _, _ := post(request)
		return status
	}
	await.For(t, "the example to accept a webhook", func() bool { return send() == http.StatusOK })
	send()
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
	cmd.Process.Signal(syscall.SIGTERM)
	if err := cmd.Wait(); err != nil {
		t.Errorf("the example ended with %v after SIGTERM", err)
	}
}
