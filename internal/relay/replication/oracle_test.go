package replication_test

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/decoder"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/relay/replication"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
	"github.com/cdc-relay/cdc-relay/test/seed"
)

// TestG1StreamingYieldsWhatProtocol1Does lets two slots read the same random transactions; see writers_test.go. A
// Stream reads the first with streaming, while they are written and across reconnects. The oracle reads the second
// afterwards, with protocol 1.
//
// CDC_RELAY_STREAMED_TRANSACTIONS sets the number of transactions.
func TestG1StreamingYieldsWhatProtocol1Does(t *testing.T) {
	t.Parallel()
	transactions, err := strconv.Atoi(cmp.Or(os.Getenv("CDC_RELAY_STREAMED_TRANSACTIONS"), "150"))
	if err != nil {
		t.Fatalf("CDC_RELAY_STREAMED_TRANSACTIONS: %v", err)
	}
	b := setupWithOracle(t)
	read := &reading{pool: b.Pool}
	s := b.stream(t, func(o *replication.Options) {
		o.Protocol2, o.Destinations, o.Window = true, read, replication.Window{Events: 1000, Bytes: 8 << 20}
	})
	go read.consume(s)
	await.For(t, "the stream to begin", func() bool { return s.Status().State == replication.Streaming })
	random := seed.Random(t, 0)
	w := newWriters(t, b.Database, random)
	for w.ended < transactions {
		w.step(t)
		switch n := random.IntN(600); {
		case n < 6:
			s.Yield("a test")
		case n == 6:
			b.Exec(t, `SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = $1`, b.Name)
		case n < 30: // A checkpoint lets restart_lsn move, and so ends a fallback.
			b.Exec(t, `CHECKPOINT`)
			s.CheckFallback(t.Context())
		}
	}
	w.finish(t)
	last := b.Insert(t, "last", 1, "a")[0]
	await.Within(t, 10*time.Minute, "the last event", func() bool { return read.has(last) })
	await.For(t, "the watermark to pass all transactions", func() bool {
		status := s.Status()
		return status.Confirmed != 0 && status.Oldest.IsZero()
	})

	want, got := b.readOracle(t), read.all()
	for i := range max(len(want), len(got)) {
		if i >= min(len(want), len(got)) || got[i] != want[i] {
			t.Fatalf("after %d equal lines, streaming yields %q, and protocol 1 %q",
				i, got[i:min(i+2, len(got))], want[i:min(i+2, len(want))])
		}
	}
	rows := database.One[int](t, b.Database, `SELECT (SELECT count(*) FROM outbox_events) + count(*) FROM changes`)
	if len(got) != rows {
		t.Errorf("both have read %d rows, but the tables have %d", len(got), rows)
	}
	streamed := database.One[int](t, b.Database, `SELECT stream_txns FROM pg_stat_replication_slots WHERE slot_name = $1`,
		b.Name)
	t.Logf("%d transactions with %d rows; %d connections have streamed %d transactions and savepoints",
		w.ended, rows, s.Status().Sessions, streamed)
	if streamed == 0 {
		t.Error("no transaction was streamed")
	}
}

// setupWithOracle returns a partitioned outbox, a table of changes of destinations, and a second slot.
func setupWithOracle(t *testing.T) *bundle {
	i := installed.EmptyIn(t, database.OnOwnServer(t, map[string]string{
		"logical_decoding_work_mem": "64kB", "max_prepared_transactions": "8",
	}))
	i.Exec(t, `CREATE TABLE outbox_events (id uuid DEFAULT gen_random_uuid(), aggregate_type text, aggregate_id uuid,
			event_type text, payload jsonb NOT NULL, created_at timestamptz NOT NULL DEFAULT now(), processed_at timestamp,
			PRIMARY KEY (id, aggregate_type)) PARTITION BY LIST (aggregate_type);
		CREATE TABLE rest PARTITION OF outbox_events DEFAULT;
		CREATE TABLE other (t text); ALTER TABLE other ALTER t SET STORAGE EXTERNAL;
		CREATE TABLE changes (id bigserial, name text, definition jsonb, xid xid8 DEFAULT pg_current_xact_id())`)
	if err := installed.Init(t.Context(), i.Pool, i.Options, func(provision.Step) {}); err != nil {
		t.Fatal(err)
	}
	i.Exec(t, `ALTER PUBLICATION `+i.Name+` ADD TABLE changes`)
	i.Exec(t, `SELECT pg_create_logical_replication_slot('oracle', 'pgoutput')`)
	b := setupOn(t, i)
	b.sources.Changes = decoder.Relation{Schema: "public", Name: "changes"}
	return b
}

func describe(e *outbox.Event) string {
	return fmt.Sprintf("%s at %s: %s %s %s %x, written at %s by %d, committed at %s", e.ID, e.Position, e.AggregateType,
		e.AggregateID, e.EventType, sha256.Sum256(e.Payload), e.Written.LSN, e.Written.By, e.CommitTime)
}

// readOracle returns a line for each event and change. As in a Stream, a transaction's changes go before its events.
func (b *bundle) readOracle(t *testing.T) (lines []string) {
	d, transaction := decoder.NewAssembler(b.sources, 0), 0
	var lsn outbox.LSN
	var data []byte
	rows, _ := b.Connect(t).Query(t.Context(), `SELECT lsn::text, data FROM pg_logical_slot_peek_binary_changes('oracle',
		NULL, NULL, 'proto_version', '1', 'publication_names', $1)`, b.Name) // ForEachRow returns the error.
	_, err := pgx.ForEachRow(rows, []any{&lsn, &data}, func() error {
		m, err := d.Decode(data, lsn, time.Now())
		switch m := m.(type) {
		case decoder.Begin:
			transaction = len(lines)
		case decoder.Insert:
			lines = append(lines, describe(m.Event))
		case decoder.Changed:
			lines, transaction = slices.Insert(lines, transaction, fmt.Sprint("change ", m.Change.ID)), transaction+1
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return lines
}

// reading settles everything that a stream emits, and keeps a line of each item. It is a replication.Destinations.
type reading struct {
	pool *postgres.Pool

	mu     sync.Mutex
	stream *stream
	lines  []string
}

func (r *reading) consume(s *stream) {
	r.mu.Lock()
	r.stream = s
	r.mu.Unlock()
	for item := range s.events {
		r.mu.Lock()
		if item.Event != nil {
			r.lines = append(r.lines, describe(item.Event))
			s.Settle([]outbox.Position{item.Event.Position})
		} else {
			for _, change := range item.Update.Changes {
				r.lines = append(r.lines, fmt.Sprint("change ", change.ID))
			}
		}
		r.mu.Unlock()
	}
}

func (r *reading) all() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lines
}

func (r *reading) has(last string) bool {
	lines := r.all()
	return len(lines) > 0 && strings.HasPrefix(lines[len(lines)-1], last)
}

func (*reading) Base(context.Context, outbox.LSN) (*outbox.DestinationUpdate, error) {
	return &outbox.DestinationUpdate{}, nil
}

func (r *reading) Keep(at outbox.Position, _ []outbox.DestinationChange) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stream.Settle([]outbox.Position{at})
}

func (r *reading) Of(ctx context.Context, xid uint32) ([]outbox.DestinationChange, error) {
	return postgres.Select(ctx, r.pool, "read changes", pgx.RowToStructByNameLax[outbox.DestinationChange],
		`SELECT id FROM changes WHERE xid::text = $1 ORDER BY id`, fmt.Sprint(xid))
}
