package growth

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/cdc-relay/cdc-relay/test/production"
)

// scenario is work whose phases are measured. A relay is running when it begins.
type scenario struct {
	name   string
	play   func(*run)
	config string // further sections
}

var scenarios = []scenario{
	{name: "long-lanes", play: func(r *run) { playOutage(r, 5) }},
	{name: "short-lanes", play: func(r *run) { playOutage(r, r.size/2) }},
	{name: "unordered", play: func(r *run) { playOutage(r, 0) }, config: "parking: { keep_delivered: false }"},
	{name: "dead-letters", play: playDeadLetters},
	{name: "delayed", play: playDelayed},
	{name: "lost-slot", play: playLostSlot},
	{name: "parked-backlog", play: playParkedBacklog},
	{name: "inbox", play: playInbox},
	{name: "operator", play: playOperator},
}

func playOutage(r *run, aggregates int) {
	r.measure("park", r.size, func() { r.park("failing", r.size, aggregates) })
	r.measureBeside()
	r.measure("return", r.size, func() {
		r.isDown.Store(false)
		r.command("destination test failing")
		r.awaitDelivered("failing")
	})
}

// measureBeside measures a restart, the periodic jobs and a healthy destination beside the rows that are stored.
func (r *run) measureBeside() {
	r.measure("beside", 1, func() {
		if r.statistics != empty { // A restart would drop the cached plans.
			r.stopRelay()
			r.startRelay()
		}
		r.write("healthy", 100, 100)
		r.awaitDelivered("healthy")
		r.awaitJobs()
	})
}

func playDeadLetters(r *run) {
	r.park("customer", r.size, 100)
	r.measure("disable", r.size, func() {
		r.command("destination disable customer")
		r.awaitSQL(`NOT EXISTS (SELECT FROM cdc_relay.dead_letters WHERE state = 'SCHEDULED')`)
	})
	r.park("failing", 1, 1)
	r.measureBeside()
	r.measure("discard", r.size, func() { r.command("dlq discard --destination customer --all") })
	r.measure("retry", r.size, func() {
		r.isDown.Store(false)
		r.command("destination enable customer")
		r.command("dlq retry --destination customer --state DISCARDED --all")
		r.awaitDelivered("customer")
	})
}

func playDelayed(r *run) {
	r.measure("delay", r.size, func() {
		r.Exec(r.t, `ALTER TABLE outbox_events ALTER deliver_at SET DEFAULT now() + interval '1 day'`)
		r.write("failing", r.size, r.size)
		r.Exec(r.t, `ALTER TABLE outbox_events ALTER deliver_at DROP DEFAULT`)
		r.awaitConfirmed()
	})
	r.measureBeside()
	r.measure("cancel", 1, func() {
		r.Exec(r.t, `SELECT cdc_relay.cancel(id) FROM outbox_events WHERE deliver_at IS NOT NULL LIMIT 10`)
		r.awaitSQL(`count(*) = 10 FROM cdc_relay.dead_letters WHERE state = 'DISCARDED'`)
	})
	r.measure("release", r.size, func() {
		r.Exec(r.t, `UPDATE cdc_relay.dead_letters SET deliver_at = now() WHERE state = 'DELAYED'`)
		r.awaitSQL(`NOT EXISTS (SELECT FROM cdc_relay.dead_letters WHERE state IN ('DELAYED', 'SCHEDULED'))`)
	})
}

func playLostSlot(r *run) {
	r.park("failing", r.size/2, 100)
	r.loseSlot()
	r.write("healthy", r.size, r.size/2)
	r.measure("backlog", r.size, func() {
		r.startRelay()
		r.awaitDelivered("healthy")
		r.awaitSQL(`NOT EXISTS (SELECT FROM cdc_relay.backlog)`)
	})
	r.measure("stream", r.size, func() {
		r.write("healthy", r.size, r.size/2)
		r.awaitDelivered("healthy")
		r.awaitConfirmed()
	})
	r.measure("replay", r.size, func() { r.command("replay --destination healthy --delivered-since 1h --rate 0") })
}

// playParkedBacklog reads the status when half of a lost slot's backlog is delivered, and the other half is parked.
func playParkedBacklog(r *run) {
	r.loseSlot()
	r.isDown.Store(true)
	r.write("healthy", r.size/2, r.size/2)
	r.write("failing", r.size/2, 100)
	// The relay would finish the backlog before a command could count it.
	r.Exec(r.t, `ALTER TABLE cdc_relay.slot_state ADD CHECK (finished_at IS NULL OR backlog_rows = 0) NOT VALID`)
	r.startRelay()
	r.awaitDelivered("healthy")
	r.awaitSQL(`count(*) = $1 FROM cdc_relay.dead_letters WHERE state = 'SCHEDULED'`, r.size/2)
	r.stopRelay()
	r.measure("count-backlog", 1, func() {
		if !strings.Contains(r.command("status --output=json"), `"backlog"`) {
			r.t.Error("the status has no backlog")
		}
	})
}

func playInbox(r *run) {
	const isProcessed = `NOT EXISTS (SELECT FROM webhook_inbox WHERE status = 'PENDING')`
	post := func(prefix string) {
		for n := range 40 {
			body := fmt.Sprintf(`{"id": "%s%d", "entity": "e%d"}`, prefix, n%30, n%10)
			r.request(http.MethodPost, r.inbox+"/webhooks/shop", "", body)
			// This partner doesn't sign its ids, so the inbox looks for an earlier copy of each body.
			unsigned := production.Webhook{ID: fmt.Sprint(prefix, n), Body: body, Secret: "the-secret-of-hub"}
			if err := unsigned.Post(http.DefaultClient, r.inbox); err != nil {
				r.t.Fatal(err)
			}
		}
		r.awaitSQL(isProcessed)
	}
	post("first")
	r.Exec(r.t, `INSERT INTO webhook_inbox (id, partner_name, partner_event_id, entity_key, payload, status)
		SELECT gen_random_uuid(), 'shop', n, n / 3, '{}', 'QUARANTINED' FROM generate_series(1, $1::integer) n`, r.size/5)
	r.Exec(r.t, `INSERT INTO webhook_inbox (id, partner_name, partner_event_id, body_sha256, payload, status)
		SELECT gen_random_uuid(), 'hub', n, sha256(n::text::bytea), '{}', 'PROCESSED' FROM generate_series(1, $1::integer) n`,
		r.size/5)
	r.measure("receive", 1, func() { post("second") })
	r.measure("list", 1, func() {
		r.command("inbox list")
		r.getPages("/inbox", "/inbox/"+r.text(`SELECT id FROM webhook_inbox LIMIT 1`))
	})
	r.measure("process", r.size, func() {
		r.command("inbox retry --all")
		r.awaitSQL(isProcessed)
	})
}

func playOperator(r *run) {
	// On a busy machine, a part of a larger step would be parked, and the larger run would have too many letters.
	const step = 250
	for left := r.size / 2; left > 0; left -= step {
		r.write("customer", min(left, step), r.size/10)
		r.awaitDelivered("customer")
	}
	r.park("customer", r.size/2, r.size/10)
	r.park("failing", r.size/2, r.size/10)
	letter := r.text(`SELECT max(id) FROM cdc_relay.dead_letters`)
	event := r.text(`SELECT outbox_id FROM cdc_relay.dead_letters WHERE id = ` + letter)
	r.measure("pages", 1, func() {
		r.getPages("/", "/stream", "/destinations", "/destinations/failing", "/destinations/customer", "/events",
			"/events?outbox_id="+event, "/dead-letters", "/dead-letters?state=SCHEDULED", "/dead-letters/causes",
			"/dead-letters/"+letter, "/receipts", "/replays", "/audit", "/metrics")
		_, token, _ := strings.Cut(strings.TrimSpace(r.command("portal link --tenant customer")), "token=")
		one := "/" + r.text(`SELECT id FROM cdc_relay.destinations`)
		for _, path := range []string{"", one, one + "/statistics", one + "/deliveries", one + "/deliveries?state=failed"} {
			r.request(http.MethodGet, r.portal+"/api/v1/portal/endpoints"+path, token, "")
		}
	})
	r.measure("commands", 1, func() {
		for _, line := range []string{
			"status", "doctor", "init", "reported", "destination list", "destination show customer", "event list",
			"event show " + event, "dlq list", "dlq show " + letter, "dlq retry --detach " + letter, "dlq discard " + letter,
			"checkpoint save one", "replay list", "erase --yes --event " + event,
		} {
			r.command(line)
		}
	})
	r.measure("bulk", r.size, func() {
		r.command("recover --destination customer --since 1h --dry-run")
		r.command("erase --yes --tenant customer")
	})
}

func (r *run) getPages(paths ...string) {
	for _, path := range paths {
		r.request(http.MethodGet, r.admin+path, adminToken, "")
	}
}
