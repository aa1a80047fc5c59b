package deliverylog_test

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/deliverylog"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/store/replay"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

func TestMain(m *testing.M) { os.Exit(database.Run(m)) }

const endpoint = "0123456789abcdef0123456789abcdef"

// records gives the static destination main and the dynamic destination acme the same history. Event n has the index n
// in the commit 0/1A0, and even events are of the type even. Event 2 was delivered twice, event 3 failed when it was
// sent again, event 4 is parked, and event 6 is delayed.
const records = `
	CREATE VIEW d (name, id) AS VALUES ('main', ''), ('acme', '` + endpoint + `');
	INSERT INTO outbox_events (id, aggregate_id, event_type, payload)
		SELECT lpad(n::text, 32, '0')::uuid, lpad(n::text, 32, '0')::uuid, (ARRAY['even', 'odd'])[n % 2 + 1], '{}'
		FROM generate_series(1, 6) n;
	INSERT INTO cdc_relay.deliveries (outbox_id, destination, destination_id, commit_lsn, tx_index, delivered_at, attempts)
		SELECT lpad(n::text, 32, '0')::uuid, name, id, '0/1A0', n, now() - minutes * interval '1 minute', 1
		FROM d, (VALUES (1, 50), (2, 40), (2, 5), (3, 30), (5, 10)) e (n, minutes);
	INSERT INTO cdc_relay.dead_letters (outbox_id, destination, destination_id, state, reason, commit_lsn, tx_index,
			committed_at, payload_kind, event_type, deliver_at)
		SELECT lpad(n::text, 32, '0')::uuid, name, id, state, '', '0/1A0', n, now() - minutes * interval '1 minute', 'json',
			(ARRAY['even', 'odd'])[n % 2 + 1], CASE WHEN n = 6 THEN now() + interval '1 day' END
		FROM d, (VALUES (3, 30, 'DEAD'), (4, 20, 'SCHEDULED'), (6, 1, 'DELAYED')) e (n, minutes, state)`

func id(n int) string { return fmt.Sprintf("00000000-0000-0000-0000-%012d", n) }

func setup(t *testing.T) *installed.Installed {
	t.Parallel()
	i := installed.New(t)
	i.Exec(t, records)
	return i
}

// newLog returns a Log whose clock advances by a second at each reading.
func newLog(i *installed.Installed, db postgres.Database) *deliverylog.Log {
	var now time.Time
	return deliverylog.New(deliverylog.Options{
		Database: db, Schema: installed.Schema,
		Letters: deadletter.NewStore(deadletter.Options{Database: db, Schema: installed.Schema, Now: time.Now}),
		Replays: replay.NewStore(replay.Options{
			Database: db, Schema: installed.Schema, Outboxes: outboxtable.Set{i.Table()},
		}),
		Now: func() time.Time {
			now = now.Add(time.Second)
			return now
		},
	})
}

// pages follows a list to its end. It describes each entry by its number and state, and each page end by its cursor.
func pages(t *testing.T, log *deliverylog.Log, q deliverylog.Query) string {
	t.Helper()
	var parts []string
	for {
		page, err := log.List(t.Context(), q)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range page.Items {
			parts = append(parts, strings.TrimLeft(e.OutboxID, "0-")+":"+string(e.State))
		}
		if page.Next == "" {
			return strings.Join(parts, " ")
		}
		q.After, parts = page.Next, append(parts, "|"+page.Next+"|")
	}
}

func TestHistoryHasEveryRecordAndSplitsNoEvent(t *testing.T) {
	i := setup(t)
	for want, q := range map[string]deliverylog.Query{
		"5:DELIVERED 4:SCHEDULED 3:DEAD 3:DELIVERED |1a0-3| 2:DELIVERED 2:DELIVERED 1:DELIVERED": {},

		"5:DELIVERED 3:DELIVERED 2:DELIVERED 2:DELIVERED |1a0-2| 1:DELIVERED": {State: deadletter.Delivered},

		"6:DELAYED":                           {State: deadletter.Delayed},
		"3:DEAD 3:DELIVERED":                  {EventID: id(3)},
		"4:SCHEDULED 2:DELIVERED 2:DELIVERED": {TypePattern: "ev*"},
		"5:DELIVERED":                         {AggregateID: id(5)},
	} {
		for name, destinationID := range map[string]string{"main": "", "acme": endpoint} {
			q.Destination, q.DestinationID, q.Limit = name, destinationID, 3
			if got := pages(t, newLog(i, i.Pool), q); got != want {
				t.Errorf("%+v lists %q, want %q", q, got, want)
			}
		}
	}
}

func TestLatestHasEachDeliveryOnce(t *testing.T) {
	i := setup(t)
	ago := func(minutes time.Duration) time.Time { return time.Now().Add(-minutes * time.Minute) }
	for want, q := range map[string]deliverylog.Query{
		"5:DELIVERED 4:SCHEDULED 3:DEAD |1-1a0-3| 2:DELIVERED 1:DELIVERED": {},

		"5:DELIVERED 2:DELIVERED 1:DELIVERED": {State: deadletter.Delivered},
		"3:DEAD":                              {EventID: id(3)},
		"4:SCHEDULED 2:DELIVERED":             {EventType: "even"},
		"4:SCHEDULED":                         {EventType: "even", MayRead: func(*outbox.Event) bool { return false }},
		"3:DEAD 2:DELIVERED":                  {Since: ago(45), Until: ago(25)},
		"":                                    {DestinationID: strings.Repeat("0", 32)},
	} {
		q.View, q.DestinationID, q.Limit = deliverylog.Latest, cmp.Or(q.DestinationID, endpoint), 3
		if got := pages(t, newLog(i, i.Pool), q); got != want {
			t.Errorf("%+v lists %q, want %q", q, got, want)
		}
	}
}

func TestDeliveryIsFoundByItsID(t *testing.T) {
	i := setup(t)
	log := newLog(i, i.Pool)
	e, err := log.Get(t.Context(), endpoint, "1-1a0-2")
	if err != nil || e == nil || e.DeliveryID() != "1-1a0-2" {
		t.Fatalf("Get returned %+v, %v", e, err)
	}
	event, err := log.Event(t.Context(), e)
	if err != nil || event.ID != id(2) || event.Position != (outbox.Position{Commit: 0x1a0, Index: 2}) {
		t.Errorf("the event is %+v: %v", event, err)
	}
	if attempts, err := log.Attempts(t.Context(), endpoint, e); err != nil || len(attempts) != 2 {
		t.Errorf("the attempts are %v, want those of both deliveries: %v", attempts, err)
	}
	for _, unknown := range []string{"", "1a0-2", "1-1A0-2", "1-1a0-2x", "2-1a0-2", "1-1a0-6"} {
		if e, err := log.Get(t.Context(), endpoint, unknown); e != nil || err != nil {
			t.Errorf("Get(%q) returned %+v, %v", unknown, e, err)
		}
	}
}

func TestSearchReadsOneStepIfTheBudgetIsSpent(t *testing.T) {
	i := setup(t)
	i.Exec(t, `INSERT INTO cdc_relay.deliveries (outbox_id, destination, destination_id, commit_lsn, tx_index,
			delivered_at, attempts)
		SELECT md5(n::text)::uuid, name, id, '0/200', n, now(), 1 FROM d, generate_series(1, 5000) n ORDER BY n;
		ANALYZE cdc_relay.deliveries`)
	for name, q := range map[string]deliverylog.Query{
		"static":  {Destination: "main", TypePattern: "odd"},
		"dynamic": {DestinationID: endpoint, TypePattern: "odd"},
		"latest":  {DestinationID: endpoint, EventType: "odd", View: deliverylog.Latest},
	} {
		q.Limit = 10
		list := func(budget time.Duration) (page deliverylog.Page, blocks int) {
			q.Budget = budget
			blocks = i.BlocksRead(t, func(tx pgx.Tx) {
				var err error
				page, err = newLog(i, tx).List(t.Context(), q)
				if err != nil {
					t.Fatal(err)
				}
			})
			return page, blocks
		}
		whole, wholeBlocks := list(time.Hour)
		if n := len(whole.Items); whole.Next != "" || n == 0 || whole.Items[n-1].OutboxID != id(1) {
			t.Errorf("%s: with enough time the page is %+v, want the oldest event on it", name, whole)
		}
		// The dead letter of event 3 matches too, but must not be listed before the newer rows of the log are read.
		short, blocks := list(0)
		if len(short.Items) > 0 || short.Next == "" || (short.SearchedTo != nil) != (q.View == deliverylog.Latest) {
			t.Errorf("%s: without time the page is %+v, want an empty page that continues", name, short)
		}
		if blocks > wholeBlocks/2 {
			t.Errorf("%s: one step read %d blocks, and the whole search %d", name, blocks, wholeBlocks)
		}
	}
}
