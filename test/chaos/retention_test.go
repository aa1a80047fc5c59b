package chaos

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
)

// retention is how long outbox rows, the delivery log and processed webhooks are kept. A replay needs a few seconds.
const retention = 10 * time.Second

// ageProcessed makes processed webhooks expire after the retention, until ctx ends. The config allows no less than 45
// days, so it moves their times back. It leaves those that the partner may send again, which would count as new. The
// shops send nothing twice. Theirs must age too, because the inbox stops trimming at a batch of young events.
func (p *partner) ageProcessed(ctx context.Context, url string) {
	const isDue = `processed_at < localtimestamp - make_interval(secs => $1)
		AND processed_at > localtimestamp - interval '45 days'`
	const age = `UPDATE webhook_inbox
		SET received_at = received_at - interval '46 days', processed_at = processed_at - interval '46 days'
		WHERE status = 'PROCESSED' AND `
	s := &session{url: url}
	repeat(ctx, retention/2, func() {
		// After a fault, the next call tries again.
		ctx := context.WithoutCancel(ctx)
		conn := s.connect(ctx)
		rows, _ := conn.Query(ctx, `SELECT partner_event_id FROM webhook_inbox WHERE partner_name = 'hub'
			AND status = 'PROCESSED' AND `+isDue, retention.Seconds())
		ids, _ := pgx.CollectRows(rows, pgx.RowTo[string])
		p.mu.Lock()
		ids = slices.DeleteFunc(ids, func(id string) bool { return !p.finished[id] })
		p.mu.Unlock()
		_, _ = conn.Exec(ctx, age+`partner_name = 'hub' AND partner_event_id = ANY ($1)`, ids)
		_, _ = conn.Exec(ctx, age+`partner_name = 'shops' AND `+isDue, retention.Seconds())
	})
}

// awaitRetention checks that the relays still delete expired rows after all faults.
func (w *world) awaitRetention() {
	began := selectAll[time.Time](w, `SELECT now()`)[0]
	w.awaitNone("expired outbox rows", w.counter(
		`SELECT count(*) FROM outbox_events WHERE processed_at < $1::timestamptz`, began))
	w.awaitNone("expired deliveries", w.counter(
		`SELECT count(*) FROM cdc_relay.deliveries WHERE delivered_at < $1::timestamptz`, began))
	w.awaitNone("expired webhooks", w.counter(
		`SELECT count(*) FROM webhook_inbox WHERE processed_at + interval '46 days' < $1::timestamptz`, began))
	if !selectAll[bool](w, `SELECT (SELECT count(*) FROM webhook_inbox WHERE partner_name IN ('hub', 'shops'))
		< count(*) FROM stored`)[0] {
		w.t.Error("no webhook has expired")
	}
}
