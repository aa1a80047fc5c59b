package upgrade

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/database"
)

// keepsPassedRowsUnsent upgrades, goes back and upgrades again. The rows that the earlier release has passed stay
// unsent each time, also when the application updates them, while the rows that the stream still has arrive.
func keepsPassedRowsUnsent(t *testing.T, before, now string) {
	d := database.New(t)
	r := newReceiver(t)
	config := filepath.Join(t.TempDir(), "cdc-relay.yaml")
	text := fmt.Sprintf(`database: { url: %q }
slot: { on_lost: fail }
destinations: [ { name: main, url: %q, secrets: [ whsec_c2VjcmV0 ], allow_private_networks: true } ]
`, d.URL, r.url)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	drain := func(program string) {
		t.Helper()
		if out, err := exec.Command(program, "--config", config, "run", "--until-drained").CombinedOutput(); err != nil {
			t.Fatalf("run: %v\n%s", err, out)
		}
	}
	const insert = `INSERT INTO outbox_events (id, payload) VALUES (gen_random_uuid(), '{"n": 1}')`
	drain(before)
	for round := 1; round <= 2; round++ {
		d.Exec(t, `BEGIN; ALTER PUBLICATION cdc_relay DROP TABLE outbox_events; `+insert+`;
			ALTER PUBLICATION cdc_relay ADD TABLE outbox_events; COMMIT`)
		drain(before)
		d.Exec(t, insert)
		for range 2 {
			drain(now)
			d.Exec(t, `UPDATE outbox_events SET event_type = 'updated'; UPDATE cdc_relay.slot_state SET sweep_at = NULL`)
		}
		drain(now)
		reported := database.One[int](t, d, `SELECT count(*) FROM cdc_relay.passed`)
		if got := r.received(); got != round || reported != round {
			t.Fatalf("upgrade %d: %d events have arrived and %d rows are reported, want %[1]d of each", round, got, reported)
		}
	}
}
