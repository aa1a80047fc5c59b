package chaos

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/test/await"
)

// patience is how long work may stand still without a fault: the two minutes of G14, and a margin for a busy machine.
const patience = 150 * time.Second

// awaitRecovery checks that all work from before the call gets done. The test only retries dead letters meanwhile, and
// replaces a relay whose start has failed.
func (w *world) awaitRecovery() {
	began := time.Now()
	w.note("recovery begins")
	now := selectAll[time.Time](w, `SELECT now()`)[0]
	position := selectAll[string](w, `SELECT pg_current_wal_flush_lsn()::text`)[0]
	for _, a := range w.destinations() {
		missing := w.history.lost(a, math.MaxInt)
		w.awaitNone("events missing at "+a.destination, func() int {
			missing = slices.DeleteFunc(missing, a.has)
			return len(missing)
		})
		w.logRecords(missing[:min(len(missing), 5)])
	}
	const unmarked = `FROM outbox_events WHERE processed_at IS NULL AND created_at < $1::timestamptz`
	w.awaitNone("unmarked rows", w.counter(`SELECT count(*) `+unmarked, now))
	w.logRecords(selectAll[string](w, `SELECT id::text `+unmarked+` LIMIT 5`, now))
	w.awaitNone("active slots behind", w.counter(`SELECT count(*) + (NOT EXISTS (SELECT FROM pg_replication_slots
		WHERE active))::int FROM pg_replication_slots WHERE active AND confirmed_flush_lsn < $1::text::pg_lsn`, position))
	w.awaitNone("unprocessed webhooks", w.counter(
		`SELECT count(*) FROM webhook_inbox WHERE status <> 'PROCESSED' AND received_at < $1::timestamptz`, now))
	silenced, _ := w.proxy.counts()
	w.t.Logf("recovered in %s; %d connections were silenced so far", time.Since(began).Round(time.Second), silenced)
}

// awaitWebhooks checks that the inbox accepts webhooks. The partner must be sending.
func (w *world) awaitWebhooks() {
	want := w.partner.countAcknowledged() + 20
	w.awaitNone("webhooks to acknowledge", func() int { return max(0, want-w.partner.countAcknowledged()) })
}

func (w *world) counter(sql string, args ...any) func() int {
	return func() int { return selectAll[int](w, sql, args...)[0] }
}

// awaitNone waits until a count is 0, and fails the test if the count stops falling. After a failure it does nothing.
func (w *world) awaitNone(what string, count func() int) {
	var retried time.Time
	began := time.Now()
	for left := count(); left > 0 && !w.t.Failed(); {
		least := left
		fell := await.Poll(patience, func() bool {
			w.superviseRelays()
			if time.Since(retried) > 2*time.Second {
				w.retryDeadLetters()
				retried = time.Now()
			}
			left = count()
			return left < least
		})
		if !fell {
			w.t.Errorf("%s: %d, and no fewer for %s until %s", what, left, patience, time.Now().UTC().Format(time.TimeOnly))
			w.logSessions()
		}
	}
	if took := time.Since(began); took > 10*time.Second {
		w.t.Logf("waited %s for: %s", took.Round(time.Second), what)
	}
}

// retryDeadLetters does what an operator would do after the outage of a destination.
func (w *world) retryDeadLetters() {
	if w.counter(`SELECT count(*) FROM cdc_relay.dead_letters WHERE state = 'DEAD'`)() == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()
	out, err := w.command(ctx, "dlq", "retry", "--all", "--detach").CombinedOutput()
	w.note("dlq retry: %v: %s", err, lastLine(string(out)))
}

// wereDeadSchema records the dead letters beyond their retention.
const wereDeadSchema = `
CREATE TABLE were_dead (id text, destination text);
CREATE FUNCTION note_dead() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	INSERT INTO public.were_dead VALUES (NEW.outbox_id, NEW.destination);
	RETURN NULL;
END $$;
CREATE TRIGGER note_dead AFTER INSERT OR UPDATE ON cdc_relay.dead_letters FOR EACH ROW WHEN (NEW.state = 'DEAD')
	EXECUTE FUNCTION note_dead();`

// deadLetterIDs returns the events that became dead letters of a destination, so that later ones may overtake them.
func (w *world) deadLetterIDs(destination string) map[string]bool {
	late := make(map[string]bool)
	for _, id := range selectAll[string](w, `SELECT id FROM were_dead WHERE destination = $1`, destination) {
		late[id] = true
	}
	w.t.Logf("%s: %d events were dead letters", destination, len(late))
	return late
}

// logSessions logs the sessions that may hold locks or wait for them.
func (w *world) logSessions() {
	for _, session := range selectAll[string](w, `SELECT concat_ws(' | ', pid, application_name, state, wait_event,
		now() - state_change, pg_blocking_pids(pid), left(query, 200)) FROM pg_stat_activity WHERE state <> 'idle'`) {
		w.t.Log(session)
	}
}

// logRecords logs the database's records of missing, unmarked or out-of-order events.
func (w *world) logRecords(ids []string) {
	if len(ids) == 0 {
		return
	}
	w.withServer(func(ctx context.Context, conn *pgx.Conn) {
		for _, id := range ids {
			var row, letter, delivery, report, position string
			err := conn.QueryRow(ctx, `SELECT coalesce((SELECT to_jsonb(o) - 'payload' FROM outbox_events o
				WHERE o.id::text = $1::text)::text, 'no row'),
				coalesce((SELECT jsonb_agg(to_jsonb(d) - 'payload') FROM cdc_relay.dead_letters d
				WHERE d.outbox_id = $1::text)::text, 'no dead letter'),
				coalesce((SELECT jsonb_agg(to_jsonb(d)) FROM cdc_relay.deliveries d WHERE d.outbox_id = $1::text)::text,
				'not delivered'),
				coalesce((SELECT jsonb_agg(to_jsonb(p)) FROM cdc_relay.passed p WHERE p.outbox_id = $1::text)::text,
				'not reported'),
				(SELECT jsonb_agg(to_jsonb(s)) FROM pg_replication_slots s)::text`, id).
				Scan(&row, &letter, &delivery, &report, &position)
			w.t.Logf("%s: row %s; dead letter %s; delivery %s; report %s; slots %s; %v",
				id, row, letter, delivery, report, position, err)
		}
	})
}
