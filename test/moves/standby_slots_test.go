package moves

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// A promoted standby has the primary's synchronized_standby_slots, but not the slot that it names.
func TestMissingStandbySlotIsReported(t *testing.T) {
	t.Parallel()
	const setting = "synchronized_standby_slots"
	server := startServer(t, "18", nil)
	var bodies sync.Map // by path
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies.Store(r.URL.Path, string(body))
	}))
	t.Cleanup(receiver.Close)
	address := ports.Free(t)
	r := &rehearsal{t: t, config: filepath.Join(t.TempDir(), "cdc-relay.yaml")}
	check(t, os.WriteFile(r.config, fmt.Appendf(nil, `
database: { url: "${DATABASE_URL}" }
destinations: [ { name: main, url: "%s/events", secrets: [ secret ], allow_private_networks: true } ]
alerts: { urls: [ { url: "%[1]s/alerts", allow_private_networks: true } ] }
admin: { listen: %q }
`, receiver.URL, address), 0o600))
	readiness := func() (status int, reason string) {
		response, err := http.Get("http://" + address + "/readyz")
		if err != nil {
			return 0, ""
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		return response.StatusCode, string(body)
	}
	isReady := func() bool {
		status, _ := readiness()
		return status == http.StatusOK
	}
	r.startOn(server.URL)
	await.Within(t, 2*time.Minute, "readiness", isReady)

	execute(t, server.URL, `SELECT pg_create_physical_replication_slot('east')`,
		`ALTER SYSTEM SET `+setting+` = 'east'`, `SELECT pg_reload_conf()`)
	awaitQuery(t, server.URL, `SELECT current_setting('`+setting+`') = 'east'`)
	execute(t, server.URL, `SELECT pg_drop_replication_slot('east')`)
	if out, err := r.command("doctor").CombinedOutput(); err == nil || !strings.Contains(string(out), setting) {
		t.Errorf("doctor ended with %v:\n%s", err, out)
	}
	await.Within(t, 2*time.Minute, "an alert that names the setting", func() bool {
		body, _ := bodies.Load("/alerts")
		return strings.Contains(fmt.Sprint(body), setting)
	})
	if status, reason := readiness(); status != http.StatusServiceUnavailable || !strings.Contains(reason, setting) {
		t.Errorf("/readyz answers %d: %s", status, reason)
	}

	execute(t, server.URL, `ALTER SYSTEM RESET `+setting, `SELECT pg_reload_conf()`)
	await.Within(t, 2*time.Minute, "readiness after the repair", isReady)
}
