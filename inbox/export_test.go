package inbox

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/test/database"
)

func TestExportYieldsEachMatchOnceInOrderWithoutATransaction(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	const insert = `INSERT INTO webhook_inbox (id, seq, partner_name, partner_event_id, event_type, status, payload)
		SELECT gen_random_uuid(), n * 1000, 'hub', n, CASE WHEN n % 1100 = 0 THEN 'rare' END,
			(ARRAY['PROCESSED', 'PENDING', 'mine', NULL])[n % 4 + 1], to_jsonb(n) FROM generate_series($1::int, $2::int) n`
	w.Exec(t, insert, 1, 3500)
	m, last := NewManager(w.pool, w.tables), int64(0)
	for e, err := range m.Export(t.Context(), Filter{}) {
		if err != nil || e.Seq != last+1000 || string(e.Payload) != e.EventID {
			t.Fatalf("after %d comes %+v, %v", last, e, err)
		}
		if last = e.Seq; last == 1000 {
			w.Exec(t, insert, 3501, 3501)
			if busy := w.pool.Stat().AcquiredConns(); busy > 0 {
				t.Errorf("the export holds %d connections while its reader has an event", busy)
			}
		}
	}
	if last != 3500*1000 {
		t.Errorf("the export ends with %d", last)
	}
	ids := ""
	for e, err := range m.Export(t.Context(), Filter{EventType: "rare"}) {
		if ids += e.EventID + " "; err != nil {
			t.Fatal(err)
		}
	}
	if ids != "1100 2200 3300 " {
		t.Errorf("the rare events are %s", ids)
	}
}

func TestExportReadsFewLargeEventsAtATime(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.Exec(t, `INSERT INTO webhook_inbox (id, status, payload, body)
		SELECT gen_random_uuid(), 'PENDING', '1', repeat('x', 1 << 20)::bytea FROM generate_series(1, 9)`)
	left := database.One[int](t, w.Database, `SELECT count(*) FROM webhook_inbox`)
	for ids, err := range NewManager(w.pool, w.tables).exportBatches(t.Context(), Filter{}) {
		if left -= len(ids); err != nil || len(ids) > exportBytes>>20 {
			t.Errorf("a batch has %d events of 1 MB: %v", len(ids), err)
		}
	}
	if left != 0 {
		t.Errorf("%d events are in no batch", left)
	}
}
