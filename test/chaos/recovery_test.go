package chaos

import (
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/test/await"
)

// defaultPatience is how long the relays may take to catch up: the two minutes of G14, and a margin for a busy machine.
// awaitFlow has the closer bounds for events.
const defaultPatience = "150s"

// awaitRecovery checks that all work from before the call gets done. The test only retries dead letters meanwhile, and
// replaces a relay whose start has failed.
func (w *world) awaitRecovery() {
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
		`SELECT count(*) FROM webhook_inbox WHERE status <> 'PROCESSED' AND received_at < $1::timestamptz
			AND headers ->> 'Cdc-Relay-Tenant-Key' <> $2`, now, brokenTenant))
}

// awaitWebhooks checks that the inbox accepts webhooks. The partner must be sending.
func (w *world) awaitWebhooks() {
	want := w.partner.countAcknowledged() + 20
	w.awaitNone("webhooks to acknowledge", func() int { return max(0, want-w.partner.countAcknowledged()) })
}

func (w *world) counter(sql string, args ...any) func() int {
	return func() int { return selectAll[int](w, sql, args...)[0] }
}

// awaitNone waits until a count is 0, and fails the test if that outlasts the patience.
func (w *world) awaitNone(what string, count func() int) {
	began, left, countAt := time.Now(), 0, time.Time{}
	isDone := await.Poll(w.waitLimit(), func() bool {
		w.superviseRelays()
		w.retryDeadLetters()
		if now := time.Now(); now.After(countAt) { // A count reads a backlog, so it gets only a twentieth of the time.
			left = count()
			countAt = now.Add(20 * time.Since(now))
		}
		return left == 0
	})
	if !isDone {
		left = count()
	}
	took := time.Since(began).Round(time.Second)
	if left > 0 {
		w.t.Errorf("%s: still %d after %s, at %s", what, left, took, time.Now().UTC().Format(time.TimeOnly))
		if !w.isStuck {
			w.logSessions()
		}
		w.isStuck = true
	} else if took > 10*time.Second {
		w.t.Logf("waited %s for: %s", took, what)
	}
}

// waitLimit returns how long the next wait may take. One cause can stop several kinds of work, so only the first gets
// the whole patience. A wait also ends before the -timeout, which would lose the report and skip the cleanups.
func (w *world) waitLimit() time.Duration {
	const brief, forReport = time.Second, 20 * time.Second
	if w.isStuck {
		return brief
	}
	if deadline, has := w.t.Deadline(); has {
		return min(w.patience, max(brief, time.Until(deadline)-forReport))
	}
	return w.patience
}

// retryDeadLetters does what an operator would do after the outage of a destination.
func (w *world) retryDeadLetters() {
	if time.Since(w.retriedAt) < 2*time.Second {
		return
	}
	if w.counter(`SELECT count(*) FROM cdc_relay.dead_letters WHERE state = 'DEAD'`)() > 0 {
		w.operate("dlq", "retry", "--all", "--detach")
	}
	w.retriedAt = time.Now()
}

// wereDeadSchema records the dead letters beyond their retention.
const wereDeadSchema = `
CREATE TABLE were_dead (id text, destination text);
GRANT INSERT ON were_dead TO cdc_relay;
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

// noteSlowStatements logs slow statements until ctx ends, also the test's own, since they can explain a failure.
func (w *world) noteSlowStatements(ctx context.Context) {
	s := &session{url: w.server.URL}
	repeat(ctx, 2*time.Second, func() {
		ctx := context.WithoutCancel(ctx)
		rows, _ := s.connect(ctx).Query(ctx, `SELECT concat_ws(' | ', usename, now() - query_start, wait_event, query)
			FROM pg_stat_activity WHERE backend_type = 'client backend' AND state = 'active'
			AND wait_event IS DISTINCT FROM 'PgSleep' AND query_start < now() - interval '2 s'`)
		statements, _ := pgx.CollectRows(rows, pgx.RowTo[string]) // A fault may end the query.
		for _, statement := range statements {
			w.note("slow statement: %s", strings.Join(strings.Fields(statement), " "))
		}
	})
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
