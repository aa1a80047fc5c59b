package inbox

import (
	"context"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/test/await"
)

func TestG7LargeEventsAreReadOneAfterTheOther(t *testing.T) {
	t.Parallel()
	for name, content := range map[string]string{
		"a large body":         `'{}', text::bytea, '{}'`,
		"a compressed body":    `to_jsonb(text), 'small', '{"Content-Encoding": "gzip"}'`,
		"a row without a body": `to_jsonb(text), NULL, NULL`,
	} {
		t.Run(name, func(t *testing.T) { wantOneAfterTheOther(t, content) })
	}
}

// wantOneAfterTheOther processes two large events. content has SQL for their payload, body and headers,
// which can use a large text.
func wantOneAfterTheOther(t *testing.T, content string) {
	w := newProcessorFixture(t)
	w.Exec(t, `INSERT INTO webhook_inbox (id, partner_name, partner_event_id, status, payload, body, headers)
		SELECT gen_random_uuid(), 'hub', n, 'PENDING', `+content+` FROM generate_series(1, 2) n,
			(SELECT string_agg(repeat(md5(i::text), 8), '') AS text FROM generate_series(0, $1 / 256) i) large`,
		largeEventsBudget/2)
	var large atomic.Int64
	end := make(chan struct{})
	w.o.Handler = handler(func(_ context.Context, _ pgx.Tx, e Event) (Answer, error) {
		if len(e.Body)+len(e.Payload) > largeEvent {
			large.Add(1)
			<-end
		}
		return Answer{Verdict: Applied}, nil
	})
	p := w.processor(t)
	done := make(chan error)
	w.store(t, "small", "x", "", `{}`)
	go func() { done <- NewWorker(WorkerOptions{Processor: p}).Sweep(t.Context()) }()
	w.awaitStatus(t, "small", "PROCESSED APPLIED")
	await.For(t, "one large event to wait for the other", func() bool {
		return large.Load() == 2 || large.Load() == 1 && p.largeEvents.isContended()
	})
	if large.Load() == 2 {
		t.Error("both large events are in memory")
	}
	close(end)
	if err := <-done; err != nil || large.Load() != 2 {
		t.Errorf("%d large events were handled, want 2; error %v", large.Load(), err)
	}
}

func TestLargeEventArrivesWhole(t *testing.T) {
	t.Parallel()
	partner := open("")
	partner.MaxBody = 25 << 20
	d := newFixture(t, partner)
	d.countStatements(t) // as behind a pooler
	body := list(`"größe"`, 400_000)
	wants(t, d.ask("POST", "/webhooks/p?a=1", body, "X-A", "b"), 200, "")
	var got Event
	p, err := NewProcessor(ProcessorOptions{
		Database: d.receiver.o.Database, Tables: testTables, Workers: 1,
		Handler: handler(func(_ context.Context, _ pgx.Tx, e Event) (Answer, error) {
			got = e
			return Answer{Verdict: Applied}, nil
		}),
	})
	if err != nil {
		t.Fatal(err)
	}
	sweep(t, p)
	if string(got.Body) != body || string(got.Payload) != strings.ReplaceAll(body, ",", ", ") ||
		got.Query != "a=1" || got.Header.Get("X-A") != "b" {
		t.Errorf("the handler got %d and %d bytes for a body of %d, the query %q and the headers %v",
			len(got.Body), len(got.Payload), len(body), got.Query, got.Header)
	}
}

// adapter is a caller's own Database, whose transactions don't reveal their connection.
type adapter struct{ Database }

type adaptedTx struct{ pgx.Tx }

func (a adapter) Begin(ctx context.Context) (pgx.Tx, error) {
	tx, err := a.Database.Begin(ctx)
	return adaptedTx{tx}, err
}

func (adaptedTx) Conn() *pgx.Conn { return nil }

func TestLargeRequestIsStoredThroughAnyDatabase(t *testing.T) {
	t.Parallel()
	partner := open("")
	partner.MaxBody = 25 << 20
	d := newFixture(t, partner)
	o := d.receiver.o
	o.Database = adapter{o.Database}
	var err error
	if d.receiver, err = NewReceiver(o); err != nil {
		t.Fatal(err)
	}
	body := list(`"größe"`, 400_000)
	wants(t, d.ask("POST", "/webhooks/p", body), 200, "")
	wantRow(t, d.Database, `SELECT length(body) FROM webhook_inbox`, strconv.Itoa(len(body)))
}
