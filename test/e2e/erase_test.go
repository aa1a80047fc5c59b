package e2e

import (
	"encoding/hex"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

const (
	personal = "Personal4711" // It is in the payloads and headers of the tenant acme, and in the responses to them.

	erasableOutboxes = `
outboxes:
  - { name: marked, table: public.marked, columns: { tenant: tenant, headers: headers, deliver_at: deliver_at } }
  - { name: plain, table: public.plain, mark_processed: false, columns: { tenant: tenant, headers: headers } }
  - { name: emitted, message_prefix: outbox }
delivery_log: { payloads: true }
`
)

// writeEverywhere commits an event to each of erasableOutboxes. Events of one type and tenant share their aggregate.
func (b *testbed) writeEverywhere(t *testing.T, tenant, eventType, text string) {
	t.Helper()
	b.Exec(t, fmt.Sprintf(`
		INSERT INTO marked (event_type, tenant, aggregate_id, payload, headers) VALUES (%[1]s, %[2]s::uuid, %[3]s, %[3]s);
		INSERT INTO plain (event_type, tenant, aggregate_id, payload, headers) VALUES (%[1]s, %[2]s::uuid, %[3]s, %[3]s);
		SELECT cdc_relay.emit(event_type => '%[4]s', tenant => '%[5]s', aggregate_id => %[2]s, payload => %[3]s,
			headers => %[3]s)`,
		fmt.Sprintf("'%s', '%s'", eventType, tenant), "md5('"+eventType+tenant+"')", `'{"note": "`+text+`"}'`,
		eventType, tenant))
}

func (b *testbed) wantNoTrace(t *testing.T) {
	t.Helper()
	for line := range strings.Lines(b.Dump(t)) {
		if strings.Contains(line, personal) || strings.Contains(line, hex.EncodeToString([]byte(personal))) {
			t.Errorf("the dump has: %s", line)
		}
	}
}

// wantOnlyKept checks the number of requests since the last call, and that none has an erased event.
func (b *testbed) wantOnlyKept(t *testing.T, after string, want int) {
	t.Helper()
	got := b.receiver.requests()
	for _, r := range got {
		if !strings.Contains(r.body, "kept") {
			t.Errorf("after %s, an event of type %s was sent: %s", after, r.header.Get("Cdc-Relay-Event-Type"), r.body)
		}
	}
	if len(got) != want {
		t.Errorf("after %s, %d requests arrived, want %d", after, len(got), want)
	}
	b.receiver.reset()
}

func TestErasedEventsAreNeitherStoredNorSent(t *testing.T) {
	t.Parallel()
	b := setup(t, erasableOutboxes+"retry: { inline: { attempts: 1 }, schedule: [ 1h ] }\n")
	b.receiver.respondWith(func(w http.ResponseWriter, r request) {
		if status := map[string]int{"dead": 410, "parked": 500}[r.header.Get("Cdc-Relay-Event-Type")]; status != 0 {
			http.Error(w, r.body, status)
		}
	})
	b.says(t, 0, "", "init")
	relay := b.start(t)
	b.says(t, 0, "holds", "checkpoint", "save", "held", "--hold")
	b.writeEverywhere(t, "other", "delivered", "kept")
	for _, eventType := range []string{"delivered", "dead", "parked"} {
		b.writeEverywhere(t, "acme", eventType, personal)
	}
	b.Exec(t, `INSERT INTO marked (tenant, payload, deliver_at) VALUES ('acme', to_jsonb($1::text), now() + '1h')`,
		personal)
	b.receiver.await(12)
	b.awaitConfirmed(t)
	relay.stop(t)
	b.writeEverywhere(t, "acme", "unread", personal)
	b.receiver.respondWith(nil)
	b.receiver.reset()

	b.says(t, 0, "checkpoint held", "erase", "--tenant", "acme")
	if dump := b.Dump(t); !strings.Contains(dump, personal) {
		t.Fatal("the preview has erased the events")
	}
	b.says(t, 0, "erased tenant acme: 12 stored events", "erase", "--tenant", "acme", "--yes")
	b.wantNoTrace(t)
	b.writeEverywhere(t, "acme", "parked", "kept")
	relay = b.start(t)
	b.says(t, 0, "delivered", "event", "wait")
	b.wantOnlyKept(t, "the restart", 3)

	b.mustRun(t, "dlq", "replay", "--all", "--state", "DEAD,DISCARDED,SCHEDULED")
	b.replay(t, "--since", "1h", "--rate", "0")
	b.wantOnlyKept(t, "a retry and a replay", 6)
	b.Exec(t, `DELETE FROM cdc_relay.messages`)
	if job := b.replay(t, "--from-checkpoint", "held", "--rate", "0"); job.Source != "wal" {
		t.Errorf("the replay has read from the %s", job.Source)
	}
	b.wantOnlyKept(t, "a replay from the WAL", 6)
	b.mustRun(t, "replay", "--missing", "--destination", "main", "--since", "1h")

	relay.stop(t)
	b.writeEverywhere(t, "acme", "lost", personal)
	b.dropSlot(t)
	b.says(t, 0, "erased", "erase", "--tenant", "acme", "--yes")
	b.start(t).awaitLog(t, `"message":"streaming"`)
	b.says(t, 0, "delivered", "event", "wait")
	b.wantOnlyKept(t, "a lost slot", 0)
	b.wantNoTrace(t)
}

// TestEraseReachesTheMemoryOfARunningRelay erases events during their attempts, and those that are queued behind them.
func TestEraseReachesTheMemoryOfARunningRelay(t *testing.T) {
	t.Parallel()
	b := setup(t, "    timeout: 2m"+erasableOutboxes+"parking: { enabled: false }\n")
	answer := make(chan struct{})
	b.receiver.respondWith(func(w http.ResponseWriter, r request) {
		if strings.Contains(r.body, personal) {
			select {
			case <-answer:
			case <-t.Context().Done():
			}
			http.Error(w, r.body, http.StatusGone)
		}
	})
	b.says(t, 0, "", "init")
	relay := b.start(t)
	b.writeEverywhere(t, "acme", "slow", personal)
	b.writeEverywhere(t, "acme", "slow", personal)
	b.receiver.await(3)

	erasing := b.background(t, "erase", "--tenant", "acme", "--yes")
	relay.awaitLog(t, "waiting for the attempts at erased events")
	b.receiver.reset()
	close(answer)
	if err := erasing.Wait(); err != nil {
		t.Fatalf("erase: %v", err)
	}
	b.writeEverywhere(t, "acme", "slow", "kept")
	b.says(t, 0, "delivered", "event", "wait")
	b.wantOnlyKept(t, "the erasure", 3)
	b.wantNoTrace(t)
}
