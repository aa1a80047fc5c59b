package inbox

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cdc-relay/cdc-relay/test/database"
)

type statementCounter struct{ atomic.Int64 }

func (c *statementCounter) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) { c.Add(1) }

func (*statementCounter) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return ctx
}

// countStatements gives the receiver a pool that counts, and that prepares no statement, as behind PgBouncer.
func (d *fixture) countStatements(t *testing.T) *statementCounter {
	t.Helper()
	config, err := pgxpool.ParseConfig(d.URL)
	if err != nil {
		t.Fatal(err)
	}
	counter := new(statementCounter)
	config.ConnConfig.Tracer, config.ConnConfig.DefaultQueryExecMode = counter, pgx.QueryExecModeExec
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	d.receiver.o.Database = pool
	d.configure(t, d.receiver.o.Partners...)
	return counter
}

// wantRow compares the text of a query's only value.
func wantRow(t *testing.T, db *database.Database, query, want string) {
	t.Helper()
	if got := database.One[string](t, db, `SELECT coalesce((`+query+`)::text, '')`); got != want {
		t.Errorf("%s returns %q, want %q", query, got, want)
	}
}

var mail = Partner{Name: "p", Preset: "sendgrid", Verify: "none"}

// mailBatch returns n items, whose ids are the multiples of step from first on.
func mailBatch(first, step, n int, value string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = fmt.Sprintf(`{"sg_event_id":"%d","v":%s}`, first+i*step, value)
	}
	return "[" + strings.Join(items, ",") + "]"
}

func TestBatchTakesAConstantNumberOfStatements(t *testing.T) {
	t.Parallel()
	d := newFixture(t, mail)
	statements := d.countStatements(t)
	for _, c := range []struct {
		name, body string
		most       int64
	}{
		{"new items", mailBatch(0, 1, 200, "1"), 1},
		{"some duplicates", mailBatch(100, 1, 200, "1"), 2},
		{"other bodies", mailBatch(0, 1, 200, "2"), 7},
		{"items that jsonb rejects", mailBatch(300, 1, 200, `"\u0000"`), 3},
	} {
		wants(t, d.ask("POST", "/webhooks/p", c.body), 200, "")
		if n := statements.Swap(0); n > c.most {
			t.Errorf("%s took %d statements, want at most %d", c.name, n, c.most)
		}
	}
	wantRow(t, d.Database, `SELECT (count(*), sum(duplicate_count),
		array_agg(id ORDER BY seq) = array_agg(id ORDER BY partner_event_id::int)) FROM webhook_inbox`, "(500,300,t)")
}

func TestOddItemsDoNotCostTheirBatch(t *testing.T) {
	t.Parallel()
	d := newFixture(t, mail)
	odd := `{"event":"open"},null,7,{"sg_event_id":"nul","v":"\u0000"},{"sg_event_id":"long","v":0.` +
		strings.Repeat("1", 20_000) + `}`
	wants(t, d.ask("POST", "/webhooks/p", `[{"sg_event_id":"a"},`+odd+`,{"sg_event_id":"b"}]`), 200, "")
	wants(t, d.ask("POST", "/webhooks/p", `[`+odd+`]`), 200, "") // A retry may have its items at other positions.
	wantRow(t, d.Database, `SELECT string_agg(concat(jsonb_typeof(payload), duplicate_count, flagged IS NOT NULL), ' '
		ORDER BY seq) FROM webhook_inbox`, "object0f object1t null1t number1t object1t string1t object0f")
}

func TestConcurrentBatchesInOppositeOrderAreStored(t *testing.T) {
	t.Parallel()
	d := newFixture(t, mail)
	d.Exec(t, `CREATE FUNCTION slowly() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			SET LOCAL deadlock_timeout = '20ms'; PERFORM pg_sleep(0.02); RETURN NEW; END $$;
		CREATE TRIGGER slowly BEFORE INSERT ON webhook_inbox FOR EACH ROW EXECUTE FUNCTION slowly()`)
	var requests sync.WaitGroup
	for _, body := range []string{mailBatch(1, 1, 6, "1"), mailBatch(6, -1, 6, "1")} {
		requests.Go(func() { wants(t, d.ask("POST", "/webhooks/p", body), 200, "") })
	}
	requests.Wait()
	wantRow(t, d.Database, `SELECT count(*) FROM webhook_inbox`, "6")
}

func TestQueryIsStoredWithoutCredentials(t *testing.T) {
	t.Parallel()
	d := newFixture(t, Partner{Name: "p", Preset: "twilio", Verify: "none", Secrets: []string{"the secret"}})
	for query, want := range map[string]string{
		"":                                     "",
		"order=17&b=%2f+&b=&flag&%zz=\xff":     "order=17&b=%2f+&b=&flag&%zz=%FF",
		"access_token=x&order=17&API-Key=x":    "order=17",
		"%74oken=x&key=x&clientSecret=x&sig=x": "",
		"t=the+secret&the%20secret&author=ann": "author=ann",
		"a=1;password=x&order_key=7":           "order_key=7",

		"code=DE&code=" + strings.Repeat("x", 54): "code=DE",
	} {
		d.Exec(t, `DELETE FROM webhook_inbox`)
		wants(t, d.ask("POST", "/webhooks/p?"+query, `{}`, "Cdc-Relay-Query", "order=18"), 200, "")
		wantRow(t, d.Database, `SELECT headers ->> 'Cdc-Relay-Query' FROM webhook_inbox`, want)
	}
}

func TestDifferentEventsWithOneIDAreBothStored(t *testing.T) {
	t.Parallel()
	d := newFixture(t)
	const left = `{"event":"left","event_ts":5,"payload":{"object":{"uuid":"u","participant":{"user_id":"%d"}}},"try":%d}`
	for preset, c := range map[string]struct{ body, want string }{
		"github": {`{"installation":{"id":%d},"try":%d}`, "d d.2"},
		"zoom":   {left, "left.5.u left.5.u.2"},
		"stripe": {`{"id":"evt","pending_webhooks":%d,"try":%d}`, "evt"},
	} {
		d.configure(t, Partner{Name: "p", Preset: preset, Verify: "none"})
		d.Exec(t, `DELETE FROM webhook_inbox`)
		for try, n := range []int{1, 2, 2, 1} {
			wants(t, d.ask("POST", "/webhooks/p", fmt.Sprintf(c.body, n, try), "X-GitHub-Delivery", "d"), 200, "")
		}
		if got := d.ids(t); got != c.want {
			t.Errorf("%s: stored %q, want %q", preset, got, c.want)
		}
	}
}

func TestRedeliveryOfAQuarantinedEventSaysThatItDidNotRun(t *testing.T) {
	t.Parallel()
	d := newFixture(t, Partner{Name: "p", Preset: "stripe", Verify: "none"})
	wants(t, d.ask("POST", "/webhooks/p", `{"id":"1"}`), 200, "")
	for _, status := range []Status{Processed, Quarantined, Quarantined} {
		d.Exec(t, `UPDATE webhook_inbox SET status = $1`, status)
		r := d.ask("POST", "/webhooks/p", `{"id":"1"}`)
		if r.Code != 200 || strings.Contains(r.Body.String(), "inbox retry") != (status == Quarantined) {
			t.Errorf("%s: the answer is %d %q", status, r.Code, r.Body)
		}
	}
	wantRow(t, d.Database, `SELECT (status, count(*)) FROM webhook_inbox, regexp_matches(flagged, 'quarantined', 'g')
		GROUP BY status`, "(QUARANTINED,1)")
}

// The first delivery keeps the id that 0.9.0 gives it, so either release recognizes its repeat.
func TestEachSubscriptionOfShopifyIsStoredOnce(t *testing.T) {
	t.Parallel()
	d := newFixture(t, Partner{Name: "p", Preset: "shopify", Verify: "none"})
	for _, prefix := range []string{"X-Shopify-", "Shopify-"} {
		d.Exec(t, `DELETE FROM webhook_inbox`)
		for range 2 {
			for _, c := range []struct{ delivery, body string }{
				{"a", `{"id":1}`}, {"b", `{"id":1}`}, {"c", `{"id":1,"note":"more fields"}`},
			} {
				wants(t, d.ask("POST", "/webhooks/p", c.body, prefix+"Event-Id", "e", prefix+"Topic", "t",
					prefix+"Shop-Domain", "shop.example", prefix+"Webhook-Id", c.delivery), 200, "")
			}
		}
		if got, want := d.ids(t), "e.t.1 e.t.1.b e.t.1.c"; got != want {
			t.Errorf("%s: stored %q, want %q", prefix, got, want)
		}
	}
}

func TestOtherRequestsOfShopifySlackAndTwilio(t *testing.T) {
	t.Parallel()
	d := newFixture(t,
		Partner{Name: "shopify", Preset: "shopify", Secrets: []string{"s"}},
		Partner{Name: "signed", Preset: "slack", Secrets: []string{"s"}},
		Partner{Name: "slack", Preset: "slack", Verify: "none"}, Partner{Name: "twilio", Preset: "twilio", Verify: "none"},
	)
	for range 2 {
		for secret, status := range map[string]int{"s": 200, "other": 401} {
			wants(t, d.ask("POST", "/webhooks/shopify", `{}`, "Shopify-Webhook-Id", "w", "Shopify-Topic", "Product",
				"Shopify-Hmac-Sha256", base64.StdEncoding.EncodeToString(sum256(secret, `{}`))), status, "")
		}
		for _, body := range []string{
			"payload=" + url.QueryEscape(`{"type":"block_actions","trigger_id":"1"}`),
			"command=%2Fdeploy&trigger_id=2", "command=%2Fdeploy&trigger_id=3", `{"type":"app_rate_limited"}`,
		} {
			wants(t, d.ask("POST", "/webhooks/slack", body, "Content-Type", formType), 200, "")
		}
		wants(t, d.ask("POST", "/webhooks/signed", "ssl_check=1&token=t", "Content-Type", formType), 200, "")
		r := d.ask("POST", "/webhooks/twilio", "SmsStatus=received", "Content-Type", formType)
		wants(t, r, 200, "<Response/>")
		if got := r.Header().Get("Content-Type"); got != "text/xml" {
			t.Errorf("Twilio gets the Content-Type %q", got)
		}
	}
	wantRow(t, d.Database, `SELECT string_agg(event_type, ' ' ORDER BY seq) FROM webhook_inbox`,
		"Product block_actions /deploy /deploy app_rate_limited received")
}

func TestPayPalsRepeatIsADuplicateByEitherID(t *testing.T) {
	t.Parallel()
	d := newFixture(t, Partner{Name: "p", Preset: "paypal", Verify: "none"})
	post := func(transmission, body string) {
		wants(t, d.ask("POST", "/webhooks/p", body, "Paypal-Transmission-Id", transmission), 200, "")
	}
	d.Exec(t, `INSERT INTO webhook_inbox (id, partner_name, partner_event_id, payload, body_sha256)
		VALUES (gen_random_uuid(), 'p', 'old', '{}', sha256('{"id":"WH-0"}'))`)
	post("after the upgrade", `{"id":"WH-0"}`)
	post("t1", `{"id":"WH-1"}`)
	post("t2", `{"id":"WH-1","resent":true}`)
	post("t1", `{"id":"forged with the same CRC"}`)
	post("t3", `{}`)
	post("t4", `{}`)
	wantRow(t, d.Database, `SELECT string_agg(partner_event_id || '+' || duplicate_count, ' ' ORDER BY seq)
		FROM webhook_inbox`, "old+1 t1+2 t3+0 t4+0")

	d.Exec(t, `TRUNCATE webhook_inbox; CREATE FUNCTION slowly() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			PERFORM pg_sleep(0.05); RETURN NEW; END $$;
		CREATE TRIGGER slowly BEFORE INSERT ON webhook_inbox FOR EACH ROW EXECUTE FUNCTION slowly()`)
	var requests sync.WaitGroup
	for n := range 4 {
		requests.Go(func() { post(fmt.Sprint(n), `{"id":"WH-2"}`) })
	}
	requests.Wait()
	wantRow(t, d.Database, `SELECT count(*) FROM webhook_inbox`, "1")
}
