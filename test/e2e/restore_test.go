package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/database"
)

// simulateRestore rewrites the relay's tables as if they were restored from another cluster with far higher LSNs.
func (b *testbed) simulateRestore(t *testing.T) {
	t.Helper()
	b.dropSlot(t)
	b.Exec(t, `UPDATE cdc_relay.systems SET system_identifier = '1234567890123456789'`)
	for table, column := range map[string]string{
		"deliveries": "commit_lsn", "checkpoints": "lsn", "dead_letters": "commit_lsn",
	} {
		b.Exec(t, fmt.Sprintf(`UPDATE cdc_relay.%[1]s SET %[2]s = %[2]s + 1e12`, table, column))
	}
}

// TestRestoredDatabaseRejectsForeignPositions runs with tables that come from another database system. Its
// checkpoints are rejected with the reason, and a replay by time still finds its events.
func TestRestoredDatabaseRejectsForeignPositions(t *testing.T) {
	t.Parallel()
	b := setup(t, "checkpoints: { every: 1s }\n")
	b.run(t, "init")
	relay := b.start(t)
	if code, out, errs := b.run(t, "checkpoint", "save", "before"); code != 0 {
		t.Fatalf("checkpoint save: %s%s", out, errs)
	}
	b.insertNumbers(t, 1, 10)
	b.receiver.await(10)
	b.awaitConfirmed(t)
	relay.stop(t)
	b.insertNumbers(t, 11, 20) // in flight when the database was copied
	b.simulateRestore(t)

	relay = b.start(t)
	b.receiver.await(20)
	b.insertNumbers(t, 21, 30)
	b.receiver.await(30)
	b.awaitConfirmed(t)
	wantNumbers(t, b.receiver.requests(), 1, 30)

	code, _, errs := b.run(t, "replay", "--from-checkpoint", "before")
	if code != 2 || !strings.Contains(errs, "another database system") || !strings.Contains(errs, "--since") {
		t.Errorf("replay from a checkpoint of another system: exit code %d: %s", code, errs)
	}
	if _, out, _ := b.run(t, "checkpoint", "list", "--all"); !strings.Contains(out, "of another database system") {
		t.Errorf("the list doesn't mark the foreign checkpoint: %s", out)
	}
	// An LSN refers to this system, so it selects no deliveries of the old one.
	from := database.One[string](t, b.Database, `SELECT base_lsn::text FROM cdc_relay.slot_state`)
	const planned = "20 would be sent again"
	if _, out, errs := b.run(t, "replay", "--from-lsn", from, "--dry-run"); !strings.Contains(out, planned) {
		t.Errorf("by an LSN: %s%s", out, errs)
	}
	b.receiver.reset()
	if code, out, errs := b.run(t, "replay", "--since", "1h"); code != 0 {
		t.Fatalf("replay by time: %s%s", out, errs)
	}
	b.receiver.await(30)
	wantNumbers(t, b.receiver.requests(), 1, 30)
	// Checkpoints of this system still work.
	if code, out, errs := b.run(t, "checkpoint", "save", "here"); code != 0 {
		t.Fatalf("checkpoint save: %s%s", out, errs)
	}
	b.receiver.reset()
	b.insertNumbers(t, 31, 40)
	b.receiver.await(10)
	b.awaitConfirmed(t)
	if code, out, errs := b.run(t, "replay", "--from-checkpoint", "here"); code != 0 {
		t.Errorf("replay from a checkpoint of this system: exit code %d: %s%s", code, out, errs)
	}
	b.receiver.await(20)
	relay.stop(t)
}

// TestAgesDoNotDependOnTimeZones writes with sessions in several time zones, while the relay's role and the server
// have others.
func TestAgesDoNotDependOnTimeZones(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	b.Exec(t, `ALTER DATABASE `+b.Name+` SET timezone = 'UTC'`)
	rest := b.destination("main", b.receiver.URL) + "outbox: { forgotten_age: 5s, retention: 1h }\n"
	b.configure(t, rest)
	role := b.asRole(t, rest)
	b.Exec(t, `ALTER ROLE `+role+` SET timezone = 'Asia/Kolkata'`)
	b.Exec(t, `ALTER ROLE `+role+` IN DATABASE `+b.Name+` SET timezone = 'Asia/Kolkata'`)
	writers := zonedWriters(t, b)
	oldest := func() float64 {
		t.Helper()
		code, out, errs := b.run(t, "status", "--output", "json")
		var status struct {
			Oldest float64 `json:"oldest_unprocessed_seconds"`
		}
		if err := json.Unmarshal([]byte(out), &status); err != nil || code != 0 {
			t.Fatalf("status: %s%s", out, errs)
		}
		return status.Oldest
	}
	for zone, write := range writers { // no relay runs yet
		write(1)
		if age := oldest(); age > 60 {
			t.Errorf("with a row written just now in %s, the oldest counts as %.0f s old", zone, age)
		}
	}
	relay := b.start(t)
	b.receiver.await(len(writers))
	b.awaitConfirmed(t)
	for zone, write := range writers {
		write(10)
		if code, out, _ := b.run(t, "doctor"); code != 0 {
			t.Errorf("a row written just now in %s: doctor says\n%s", zone, out)
		}
	}
	b.receiver.await(len(writers) * 11)
	b.awaitConfirmed(t)
	if wrong := database.One[int](t, b.Database, `SELECT count(*) FROM outbox_events WHERE processed_at IS NULL
		OR abs(extract(epoch FROM processed_at - (now() AT TIME ZONE 'UTC'))) > 60`); wrong > 0 {
		t.Errorf("%d rows have a processed_at that is not in the database's own zone", wrong)
	}
	// A row that the slot has passed is reported by its real age, whatever its timestamp says.
	b.Exec(t, `UPDATE outbox_events SET processed_at = NULL WHERE payload = '1'`)
	began := time.Now()
	forgotten := fmt.Sprintf(
		"%d unsettled rows are older than 5s",
		database.One[int](t, b.Database, `SELECT count(*) FROM outbox_events WHERE processed_at IS NULL`),
	)
	eventually(t, forgotten, func() bool {
		_, out, _ := b.run(t, "doctor")
		return strings.Contains(out, forgotten)
	})
	if took := time.Since(began); took < 4*time.Second {
		t.Errorf("reported after %s", took)
	}
	if age := oldest(); age < 4 || age > 120 {
		t.Errorf("the oldest counts as %.0f s old", age)
	}
	if code, out, errs := b.run(t, "replay", "--since", "10m", "--dry-run"); code != 0 ||
		!strings.Contains(out, fmt.Sprintf("%d would be sent again", len(writers)*11)) {
		t.Errorf("replay since ten minutes ago: %s%s", out, errs)
	}
	soon := time.Now().Add(time.Second).UTC().Format(time.RFC3339)
	if code, out, errs := b.run(t, "replay", "--since", soon, "--dry-run"); code != 2 &&
		!strings.HasPrefix(out, "0 would") {
		t.Errorf("replay since the future: %s%s", out, errs)
	}
	relay.stop(t)
}

// zonedWriters insert rows, each in a session of its own zone.
func zonedWriters(t *testing.T, b *testbed) map[string]func(int) {
	t.Helper()
	writers := map[string]func(int){}
	for _, zone := range []string{"America/Sao_Paulo", "Asia/Kolkata", "UTC", "Pacific/Kiritimati", "Pacific/Pago_Pago"} {
		conn := b.Connect(t)
		if _, err := conn.Exec(t.Context(), `SET timezone = '`+zone+`'`); err != nil {
			t.Fatal(err)
		}
		writers[zone] = func(n int) {
			t.Helper()
			if _, err := conn.Exec(t.Context(), `INSERT INTO outbox_events (id, event_type, payload)
				SELECT gen_random_uuid(), $1, to_jsonb(n) FROM generate_series(1, $2::int) n`, zone, n); err != nil {
				t.Fatal(err)
			}
		}
	}
	return writers
}
