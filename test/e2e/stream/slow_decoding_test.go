package stream

import (
	"context"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/postgres/temppostgres"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// The walsender runs for a hundredth of the time, so a transaction takes as long as one of a hundred times its size.
func TestStreamOutlastsMinutesOfDecoding(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const (
		events = `INSERT INTO outbox_events (id, payload) SELECT gen_random_uuid(), '0' FROM generate_series(1, 100000)`
		others = `CREATE TABLE other (n int); INSERT INTO other SELECT generate_series(1, 60000)`
	)
	for _, version := range []string{database.Oldest, database.Newest} {
		for name, c := range map[string]struct{ insert, slot string }{
			"the outbox":              {events, "streaming: false,"}, // With streaming, an import changes to protocol 1 too.
			"another table":           {others, "streaming: false,"},
			"another table, streamed": {others, ""},
		} {
			t.Run(name+" on "+version, func(t *testing.T) {
				t.Parallel()
				b, _ := ServerWith(t, temppostgres.Options{BinDir: database.Binaries(t, version), Settings: map[string]string{
					"wal_sender_timeout": "0", "logical_decoding_work_mem": "1MB",
				}}, "    match: { aggregate_types: [ a ] }\n")
				b.ReplaceConfig(t, "slot: {", "slot: { "+c.slot)
				relay := b.StartAndDeliver(t, 1)
				b.Start(t).AwaitLog(t, "standing by")
				walsender, began := b.Walsender(t), time.Now()
				var throttling sync.WaitGroup
				t.Cleanup(throttling.Wait)
				throttling.Go(func() { throttle(t.Context(), walsender) })
				b.Exec(t, c.insert)
				b.InsertNumbers(t, 2, 2)
				await.Within(t, 20*time.Minute, "the event behind it", func() bool { return len(b.Receiver.Requests()) > 1 })
				t.Logf("decoding took %s", time.Since(began).Round(time.Second))
				if b.Walsender(t) != walsender || strings.Count(relay.Log.String(), StreamingLine) != 1 {
					t.Error("the stream has connected again")
				}
			})
		}
	}
}

func throttle(ctx context.Context, pid int) {
	for backoff.Sleep(ctx, 10*time.Millisecond) == nil && syscall.Kill(pid, syscall.SIGSTOP) == nil {
		_ = backoff.Sleep(ctx, time.Second) // The loop checks ctx.
		_ = syscall.Kill(pid, syscall.SIGCONT)
	}
}
