package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

func TestOperatorReplaysAPeriodOfTheChart(t *testing.T) {
	long.Test(t)
	t.Parallel()
	address, books := ports.Free(t), &ledger{amounts: make(map[string]string)}
	b := setup(t, fmt.Sprintf("admin: { listen: %q }\n", address)+persistentRetries)
	b.receiver.respondWith(down)
	b.mustRun(t, "init")
	b.start(t)
	b.insertNumbers(t, 1, 8)
	b.awaitConfirmed(t)
	page := openBrowser(t, "http://"+address)
	page.open("/events")
	page.awaitText("at main")
	page.screenshot("events-parked")
	deployed := b.now(t)
	books.book(b.receiver, " wrong")
	b.insertNumbers(t, 9, 10)
	b.mustRun(t, "event", "wait")
	books.book(b.receiver, "")

	page.open("/replays")
	page.screenshot("replays")
	page.fill("select[name=by]", "commit")
	page.fill("input[name=since]", deployed)
	page.press("Preview")
	page.awaitText("2 events would be sent again", "This leaves out 8")
	page.screenshot("preview-by-commit")
	page.press("Include them")
	page.awaitText("10 events would be sent again", "delivered since")

	page.open("/events?outbox_id=" + b.receiver.accepted()[0].id())
	page.screenshot("event-after-outage")
	page.press("Headers")
	page.awaitText("Idempotency-Key: " + b.receiver.accepted()[0].id())
	page.screenshot("request-headers")

	await.For(t, "the chart", func() bool {
		page.open("/destinations/main")
		return strings.Contains(page.text(), "Drag over a period")
	})
	page.screenshot("destination-chart")
	box := take(page, chromedp.Evaluate[[]float64](`(() => {
		const plot = document.querySelector('relay-chart[data-selectable] .u-over');
		plot.scrollIntoView({ block: 'center' });
		const { left, right, top } = plot.getBoundingClientRect();
		return [(left + right) / 2, right - 1, top + 20];
	})()`))
	page.do(chromedp.MouseEvent("mouseMoved", box[0], box[2]),
		chromedp.MouseEvent("mousePressed", box[0], box[2], chromedp.ButtonLeft, chromedp.ClickCount(1)),
		chromedp.MouseEvent("mouseMoved", box[1], box[2], chromedp.ButtonLeft),
		chromedp.MouseEvent("mouseReleased", box[1], box[2], chromedp.ButtonLeft, chromedp.ClickCount(1)),
		chromedp.WaitVisible("#replay"))
	page.screenshot("replay-of-period")
	page.press("Preview the replay")
	page.awaitText("10 events would be sent again", "delivered until")
	page.screenshot("preview-by-delivery")
	page.press("Replay 10")
	page.awaitText("10 of 10")
	books.compare(t, b)
}

const composedSchema = `
event_types:
  - name: order.paid
    schema:
      allOf: [ { properties: { total: { type: [ number, null ] } }, required: [ total ] } ]
      anyOf:
        - { properties: { method: { const: card }, last_digits: { type: string } }, required: [ method, last_digits ] }
        - { properties: { method: { const: invoice } }, required: [ method ] }
`

func TestCustomerSeesWhyTheEndpointFails(t *testing.T) {
	long.Test(t)
	t.Parallel()
	admin := ports.Free(t)
	u := openPortal(t, func(b *testbed) {
		b.replaceConfig(t, "schedule: [ 100ms ]", "schedule: [ 100ms, 1h ]")
		b.addConfig(t, fmt.Sprintf("admin: { listen: %q }\n", admin)+composedSchema)
		b.receiver.respondWith(func(w http.ResponseWriter, _ request) { w.WriteHeader(http.StatusInternalServerError) })
		b.Exec(t, `INSERT INTO cdc_relay.destinations (name, tenant, url, secrets, settings, event_types)
			SELECT tenant || '-hgbueqwnlq', tenant, $1, ARRAY[$2], '{"allow_private_networks": true}',
				'{order.paid,order.shipped,portal:all-event-types}'
			FROM unnest('{acme,globex}'::text[]) tenant`, b.receiver.URL, secret)
		b.Exec(t, `INSERT INTO cdc_relay.endpoint_profiles SELECT id, 'Orders', '{}' FROM cdc_relay.destinations`)
	})
	u.env.Exec(t, `INSERT INTO outbox_events (tenant, aggregate_id, event_type, payload)
		SELECT tenant, md5(tenant)::uuid, 'order.paid', '{}'
		FROM unnest('{acme,globex}'::text[]) tenant, generate_series(1, 25)`)
	u.tap("Orders")
	u.awaitText("25 events are waiting", "failing-cause")
	u.awaitText("HTTP 500. Look for the error", "failing-cause")
	u.await("the banner to need no scrolling",
		`document.querySelector('.banner.failing').getBoundingClientRect().bottom < innerHeight`)
	u.await("no word of the operator's", `!/parked|Not sent yet/i.test(document.body.innerText)`)
	u.inFrame(`location.hash = '/event-types'`)
	u.awaitText("last_digits", "composed-schema")
	fields := u.inFrame(`[...document.querySelectorAll('.property')].map((p) => p.textContent).join('|')`)
	if want := `"totalnumber or null|method\"card\"\"invoice\"|last_digitsstring \u00b7 optional"`; fields != want {
		t.Errorf("the fields are %s, want %s", fields, want)
	}

	page := openBrowser(t, "http://"+admin)
	page.open("/")
	page.awaitText("2 customers' endpoints need attention: acme (Orders), globex (Orders)")
	page.screenshot("overview-customers")
	page.open("/destinations/acme-hgbueqwnlq")
	page.awaitText("All event types")
	_, listed := getBody(page.url + "/api/v1/destinations")
	page.open("/events?outbox_id=" + database.One[string](t, u.env.Database,
		`SELECT min(id::text) FROM outbox_events WHERE tenant = 'acme'`))
	if text := page.text(); strings.Contains(listed, "portal:all") || strings.Contains(text, "globex") {
		t.Errorf("the API lists %s\nthe event's page says %s", listed, text)
	}
}
