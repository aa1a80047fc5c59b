package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// Checkpoints can't be saved, which neither stops events nor hides missed ones.
func TestFailingJobIsVisibleWhileTheRelayStaysReady(t *testing.T) {
	long.Test(t)
	t.Parallel()
	address, alerts := ports.Free(t), newReceiver(t)
	b := setup(t, fmt.Sprintf("admin: { listen: %q }\ncheckpoints: { every: 1s }\n", address)+alertsTo(alerts))
	b.mustRun(t, "init")
	b.Exec(t, `ALTER TABLE cdc_relay.checkpoints ADD CONSTRAINT broken CHECK (false) NOT VALID`)
	b.environment = []string{tempo.Variable + "=30"} // A job is overdue after 10 s.
	b.start(t)
	if alert := alerts.await(1)[0].body; !strings.Contains(alert, `"overdue_jobs":1`) {
		t.Fatalf("the first alert is %s, want one about the job", alert)
	}
	await.For(t, "status to name the job", func() bool {
		return strings.Contains(b.mustRun(t, "status"), "save a checkpoint")
	})
	const overdue = `cdc_relay_job_overdue{task="save a checkpoint"} 1`
	if _, metrics := getBody("http://" + address + "/metrics"); !strings.Contains(metrics, overdue) {
		t.Errorf("the metrics lack %s", overdue)
	}
	if code, body := getBody("http://" + address + "/readyz"); code != http.StatusOK {
		t.Errorf("/readyz answers %d: %s", code, body)
	}
	b.Exec(t, `ALTER TABLE cdc_relay.checkpoints DROP CONSTRAINT broken`)
	await.For(t, "the job to work again", func() bool {
		_, metrics := getBody("http://" + address + "/metrics")
		return !strings.Contains(metrics, overdue)
	})
}
