package operator_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
	"github.com/cdc-relay/cdc-relay/internal/store/audit"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/replay"
	"github.com/cdc-relay/cdc-relay/internal/store/replay/saved"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
	"github.com/cdc-relay/cdc-relay/test/database/operated"
)

func TestMain(m *testing.M) { os.Exit(database.Run(m)) }

// outcomes returns the entries of the audit log, the earliest first.
func outcomes(t *testing.T, ops *operator.Service) (all []string) {
	t.Helper()
	actions, err := ops.Actions(t.Context(), audit.Filter{}, 100)
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range actions {
		outcome := "nothing"
		if a.Outcome != nil {
			outcome = *a.Outcome
		}
		all = append([]string{a.Actor + " " + a.Action + " " + a.Subject + ": " + outcome}, all...)
	}
	return all
}

// because returns a context whose actions have a reason.
func because(t *testing.T, reason string) context.Context {
	t.Helper()
	ctx, err := operator.WithReason(t.Context(), reason)
	if err != nil {
		t.Fatal(err)
	}
	return ctx
}

func logged(t *testing.T, ops *operator.Service, want ...string) {
	t.Helper()
	got := outcomes(t, ops)
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("the audit log has\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestDeadLetterActionsAreAudited(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	ops, ctx := operated.New(t, i), t.Context()
	ids := i.Dead(t, "one", "DEAD", 3)
	i.Dead(t, "two", "SCHEDULED", 2)
	if list, err := ops.Letters.List(ctx, deadletter.Filter{}, 10); err != nil || len(list) != 5 {
		t.Errorf("%d letters, %v", len(list), err)
	}
	if letter, err := ops.Letters.Get(ctx, 1); err != nil || letter.OutboxID != ids[0] || len(letter.Attempts) != 1 {
		t.Errorf("the first is %+v, %v", letter, err)
	}
	if tallies, err := ops.Letters.Tallies(ctx, deadletter.Filter{}); err != nil || len(tallies) != 2 {
		t.Errorf("counted %+v, %v", tallies, err)
	}
	reports := 0
	r, err := ops.Letters.Retry(
		ctx, "ada", deadletter.Filter{IDs: []int64{1, 2}},
		operator.Pace{Progress: func(operator.RetryProgress) { reports++ }},
	)
	if err != nil || r.Total != 2 || r.Queued != 2 || r.Scheduled != 2 || reports == 0 {
		t.Errorf("replayed %+v, %v, %d reports", r, err, reports)
	}
	parked := deadletter.Filter{Destination: "two", States: []deadletter.State{deadletter.Scheduled}}
	if n, err := ops.Letters.Discard(because(t, "no more"), "ada", parked); err != nil || n != 2 {
		t.Errorf("discarded %d, %v", n, err)
	}
	logged(t, ops, "ada dead-letters.replay id-1: 2 queued for a retry", "ada dead-letters.discard : 2 discarded")
	if detail := database.One[string](t, i.Database, `SELECT detail->>'because' FROM cdc_relay.audit
		ORDER BY id DESC LIMIT 1`); detail != "no more" {
		t.Errorf("the reason is %q", detail)
	}
	if ops.Streaming(ctx) {
		t.Error("a relay streams")
	}
}

func TestInterruptedReplayKeepsItsProgress(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	ops := operated.New(t, i)
	i.Dead(t, "one", "DEAD", 2)
	ctx, cancel := context.WithCancel(t.Context())
	r, err := ops.Letters.Retry(ctx, "ada", deadletter.Filter{}, operator.Pace{Wait: true, Progress: func(
		r operator.RetryProgress,
	) {
		if r.Scheduled == 2 {
			cancel()
		}
	}})
	if !errors.Is(err, context.Canceled) || !r.Interrupted || r.Queued != 2 {
		t.Errorf("got %+v, %v", r, err)
	}
	logged(t, ops, "ada dead-letters.replay id-1: 2 queued for a retry")
	if n := database.One[int](t, i.Database, `SELECT count(*) FROM cdc_relay.dead_letters
		WHERE state = 'SCHEDULED'`); n != 2 {
		t.Errorf("%d are scheduled", n)
	}
}

func TestInboundActionsChangeEachRowOnce(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	ops, ctx := operated.New(t, i), t.Context()
	i.Inbound(t, "QUARANTINED", 3)
	i.Inbound(t, "PENDING", 2)
	list, err := ops.Inbound.List(ctx, inbox.Filter{}, 10)
	if err != nil || len(list) != 5 || !ops.HasInbox() {
		t.Fatalf("%d events, %v", len(list), err)
	}
	if e, err := ops.Inbound.Get(ctx, list[0].ID); err != nil || e.Partner != "hub" || len(e.Payload) == 0 {
		t.Errorf("the first is %+v, %v", e, err)
	}
	if _, err := ops.Inbound.Get(ctx, "11111111-1111-1111-1111-111111111111"); !errors.Is(err, inbox.ErrNotFound) {
		t.Errorf("one that isn't there is answered with %v", err)
	}
	if n, err := ops.Inbound.Retry(ctx, "ada", inbox.Filter{IDs: []string{list[0].ID}}); err != nil || n != 1 {
		t.Errorf("replayed %d, %v", n, err)
	}
	all := inbox.Filter{Statuses: inbox.Statuses()}
	if n, err := ops.Inbound.Discard(because(t, "no more"), "ada", all); err != nil || n != 5 {
		t.Errorf("discarded %d, %v", n, err)
	}
	all.Outcomes = []string{"DISCARDED"}
	if n, err := ops.Inbound.Retry(ctx, "ada", all); err != nil || n != 5 {
		t.Errorf("replayed %d of what was discarded, %v", n, err)
	}
	logged(t, ops, "ada inbox.replay : 1 retried", "ada inbox.discard : 5 discarded", "ada inbox.replay : 5 retried")
}

// TestRetryBeforeManyLaterEventsTakesLargerBatches has one row with a high seq in place of those events.
func TestRetryBeforeManyLaterEventsTakesLargerBatches(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		latest           int
		includeOvertaken bool
		transactions     int
	}{
		"few later events":  {5_000, false, 4},
		"many later events": {1_000_000, false, 2},
		"no search in them": {1_000_000, true, 4},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			i := installed.New(t)
			ops := operated.New(t, i)
			i.Inbound(t, "QUARANTINED", 4000)
			i.Exec(t, `INSERT INTO webhook_inbox (id, seq, payload, status)
				VALUES (gen_random_uuid(), $1, '{}', 'PROCESSED')`, c.latest)
			n, err := ops.Inbound.Retry(t.Context(), "ada", inbox.Filter{IncludeOvertaken: c.includeOvertaken})
			if err != nil || n != 4000 {
				t.Fatalf("retried %d, %v; want 4000", n, err)
			}
			got := database.One[int](t, i.Database,
				`SELECT count(DISTINCT xmin::text) FROM webhook_inbox WHERE status = 'PENDING'`)
			if got != c.transactions {
				t.Errorf("the retry took %d transactions, want %d", got, c.transactions)
			}
		})
	}
}

func TestStaticDestinationsPauseAndResume(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	ops, ctx := operated.New(t, i), t.Context()
	if err := ops.Destinations.Pause(ctx, "ada", "unknown"); !errors.Is(err, operator.ErrUnknownDestination) {
		t.Errorf("an unknown one is answered with %v", err)
	}
	if err := ops.Destinations.Pause(because(t, "their release"), "ada", "one"); err != nil {
		t.Fatal(err)
	}
	o, err := ops.Overview(ctx)
	if err != nil || len(o.Destinations) != 2 || o.Destinations[0].Paused == nil ||
		o.Destinations[0].Paused.Reason != "their release" || o.Destinations[1].Paused != nil {
		t.Errorf("the overview is %+v, %v", o.Destinations, err)
	}
	if _, err := ops.Destinations.Resume(ctx, "ada", "one"); err != nil {
		t.Fatal(err)
	}
	logged(t, ops, "ada destination.pause one: paused", "ada destination.resume one: resumed")
}

func TestCheckpointsAndReplaysAreAudited(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	ops, ctx := operated.New(t, i), t.Context()
	i.Exec(t, `DELETE FROM cdc_relay.slot_state`)
	for n, id := range i.Insert(t, "x", 2, "a") {
		for _, destination := range []string{"one", "left"} {
			i.Exec(
				t,
				`INSERT INTO cdc_relay.deliveries (outbox_id, destination, commit_lsn, tx_index, delivered_at, attempts, system_id)
					VALUES ($1, $2, '0/1000'::pg_lsn + $3::int, 0, now(), 1, 1)`,
				id, destination, n,
			)
		}
	}
	if _, err := ops.Checkpoints.Save(ctx, "ada", "here", "a label", false); err != nil {
		t.Fatal(err)
	}
	if _, err := ops.Checkpoints.Save(ctx, "ada", "here", "", false); !errors.Is(err, saved.ErrExists) {
		t.Errorf("the same name is answered with %v", err)
	}
	i.Exec(t, `INSERT INTO cdc_relay.checkpoints (lsn, system_id) SELECT '0/1', 1 FROM generate_series(1, 20)`)
	if few, err := ops.Checkpoints.List(ctx, false); err != nil || len(few) != 11 {
		t.Errorf("%d checkpoints, %v; want the named and ten", len(few), err)
	}
	if all, err := ops.Checkpoints.List(ctx, true); err != nil || len(all) != 21 {
		t.Errorf("%d checkpoints in all, %v", len(all), err)
	}
	if err := ops.Checkpoints.Drop(ctx, "ada", "here"); err != nil {
		t.Error(err)
	}
	plan, err := ops.Replays.Plan(ctx, replay.Request{FromLSN: "0/1000"})
	if err != nil || plan.Total != 2 ||
		!strings.Contains(plan.Impossible[len(plan.Impossible)-1].Reason, "destination left no longer exists") {
		t.Fatalf("the plan is %+v, %v", plan, err)
	}
	job, err := ops.Replays.Start(ctx, "ada", plan, 10)
	if err != nil || job.State != replay.Queued || job.Total != 2 {
		t.Fatalf("the job is %+v, %v", job, err)
	}
	i.Dead(t, "one", "SCHEDULED", 2)
	i.Exec(t, `UPDATE cdc_relay.dead_letters SET replay_id = $1`, job.ID)
	if job, err := ops.Replays.Cancel(ctx, "ada", job.ID); err != nil || job.State != replay.Cancelled {
		t.Errorf("cancelled it is %+v, %v", job, err)
	}
	if _, err := ops.Replays.Cancel(ctx, "ada", "unknown"); !errors.Is(err, replay.ErrNotFound) {
		t.Errorf("no job is answered with %v", err)
	}
	if jobs, err := ops.Replays.Jobs(ctx, 5); err != nil || len(jobs) != 1 {
		t.Errorf("the jobs are %+v, %v", jobs, err)
	}
	if one, err := ops.Replays.Get(ctx, job.ID); err != nil || one.ID != job.ID {
		t.Errorf("the job is %+v, %v", one, err)
	}
	got := strings.Join(outcomes(t, ops), "\n")
	for _, want := range []string{
		"checkpoint.save here: saved at", "checkpoint.save here: failed: save checkpoint",
		"checkpoint.drop here: dropped", "replay.start id-1: 2 to send",
		"replay.cancel id-1: CANCELLED, 2 parked withdrawn",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the audit log lacks %q:\n%s", want, got)
		}
	}
}

func TestActionIsRefusedWithoutAuditLog(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	ops := operated.New(t, i)
	i.Dead(t, "one", "DEAD", 1)
	i.Exec(t, `ALTER TABLE cdc_relay.audit RENAME TO gone`)
	if _, err := ops.Letters.Discard(t.Context(), "ada", deadletter.Filter{}); err == nil ||
		!strings.Contains(err.Error(), "did not run") {
		t.Errorf("it says %v", err)
	}
	if n := database.One[int](t, i.Database, `SELECT count(*) FROM cdc_relay.dead_letters WHERE state = 'DEAD'`); n != 1 {
		t.Error("it was done")
	}
	if _, err := ops.Actions(t.Context(), audit.Filter{}, 1); err == nil {
		t.Error("the log is gone, and nothing is said")
	}
}

func TestInstanceIsListedUntilItsHeartbeatsEnd(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	ops, ctx := operated.New(t, i), t.Context()
	began := time.Now()
	first := status.Instance{
		ID: "a", Host: "h", Version: "1", StartedAt: began, State: "streaming",
		Live: status.Live{Destinations: []status.LiveDestination{{Name: "one", Circuit: "open"}}},
	}
	for _, instance := range []status.Instance{
		first,
		{ID: "b", StartedAt: began.Add(time.Second), State: "standing by"},
		{ID: "c", StartedAt: began.Add(2 * time.Second)},
	} {
		sample := &status.Sample{
			At: time.Now(), LagBytes: 7, Destinations: []status.SampleDestination{{Name: "one", Delivered: 3}},
		}
		if _, err := ops.Heartbeat(ctx, instance, sample); err != nil {
			t.Fatal(err)
		}
	}
	i.Exec(t, `UPDATE cdc_relay.instances SET seen_at = now() - interval '1 minute' WHERE id = 'b'`)
	if err := ops.Leave(ctx, "c"); err != nil {
		t.Fatal(err)
	}
	o, err := ops.Figures(ctx)
	if err != nil || len(o.Instances) != 1 || o.Streamer() == nil || o.Streamer().ID != "a" ||
		len(o.Streamer().Live.Destinations) != 1 || o.Streamer().Live.Destinations[0].Circuit != "open" {
		t.Errorf("the overview is %+v, %v", o.Instances, err)
	}
	samples, err := ops.Samples(ctx, began.Add(-time.Minute))
	if err != nil || len(samples) != 3 || samples[0].LagBytes != 7 || samples[0].Destinations[0].Delivered != 3 {
		t.Errorf("the samples are %+v, %v", samples, err)
	}
	if _, err := ops.Heartbeat(ctx, first, nil); err != nil {
		t.Error(err)
	}
	i.Inbound(t, "DEFERRED", 2)
	if o, err = ops.Figures(ctx); err != nil || o.Inbox[inbox.Deferred] != 2 || o.Inbox[inbox.Quarantined] != 0 {
		t.Errorf("of the inbox it has %v, %v", o.Inbox, err)
	}
}

func TestEventIsFoundWithOrWithoutItsRow(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	ops, ctx := operated.New(t, i), t.Context()
	id := i.Dead(t, "one", "DEAD", 1)[0]
	i.Exec(
		t,
		`INSERT INTO cdc_relay.deliveries (outbox_id, destination, commit_lsn, tx_index, delivered_at, attempts, status_code,
			system_id) VALUES ($1, 'two', '0/1', 0, now(), 2, 204, 1)`,
		id,
	)
	j, err := ops.Events.Get(ctx, id, "")
	if err != nil || j == nil || !j.InOutbox || len(j.Deliveries) != 1 || j.Deliveries[0].StatusCode != 204 ||
		len(j.Letters) != 1 {
		t.Fatalf("it is %+v, %v", j, err)
	}
	for _, nothing := range []string{"no id at all", "11111111-1111-1111-1111-111111111111"} {
		if j, err := ops.Events.Get(ctx, nothing, ""); err != nil || j != nil {
			t.Errorf("%s is %+v, %v", nothing, j, err)
		}
	}
	i.Exec(t, `ALTER TABLE outbox_events DROP processed_at`) // which need not be there where rows are not marked
	if j, err = ops.Events.Get(ctx, id, ""); err != nil || !j.InOutbox {
		t.Errorf("without a mark it is %+v, %v", j, err)
	}
	i.Exec(t, `DELETE FROM outbox_events`)
	if j, err = ops.Events.Get(ctx, id, ""); err != nil || j == nil || j.InOutbox || j.EventType != "order.paid" {
		t.Errorf("without its row it is %+v, %v", j, err)
	}
	i.Exec(t, `ALTER TABLE outbox_events RENAME TO gone`)
	if _, err := ops.Events.Get(ctx, id, ""); err == nil {
		t.Error("the table is gone, and nothing is said")
	}
}

// The slot is inactive between the two connections of a change of protocol.
func TestReservedSlotCountsAsStreamed(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	ops := operated.New(t, i)
	for until, want := range map[string]bool{"1 hour": true, "0": false} {
		i.Exec(t, `INSERT INTO cdc_relay.slot_state (slot_name, reserved_until)
			SELECT slot_name, now() + $1::text::interval FROM pg_replication_slots
			ON CONFLICT (slot_name) DO UPDATE SET reserved_until = excluded.reserved_until`, until)
		o, err := ops.Overview(t.Context())
		if err != nil || o.Slot.Active != want || ops.Streaming(t.Context()) != want {
			t.Errorf("reserved for %s, the summary is %q: %v", until, o.Summary.Sentence, err)
		}
	}
}
