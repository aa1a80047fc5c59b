package alerts

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/test/await"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// Checkpoints can't be saved, which neither stops events nor hides missed ones.
func TestFailingJobIsVisibleWhileTheRelayStaysReady(t *testing.T) {
	long.Test(t)
	t.Parallel()
	address, alerts := ports.Free(t), NewReceiver(t)
	b := Setup(t, fmt.Sprintf("admin: { listen: %q }\ncheckpoints: { every: 1s }\n", address)+AlertsTo(alerts))
	b.MustRun(t, "init")
	b.Exec(t, `ALTER TABLE cdc_relay.checkpoints ADD CONSTRAINT broken CHECK (false) NOT VALID`)
	b.Environment = []string{tempo.Variable + "=30"} // A job is overdue after 10 s.
	b.Start(t)
	if alert := alerts.Await(1)[0].Body; !strings.Contains(alert, `"overdue_jobs":1`) {
		t.Fatalf("the first alert is %s, want one about the job", alert)
	}
	await.For(t, "status to name the job", func() bool {
		return strings.Contains(b.MustRun(t, "status"), "save a checkpoint")
	})
	const overdue = `cdc_relay_job_overdue{task="save a checkpoint"} 1`
	if _, metrics := GetBody("http://" + address + "/metrics"); !strings.Contains(metrics, overdue) {
		t.Errorf("the metrics lack %s", overdue)
	}
	if code, body := GetBody("http://" + address + "/readyz"); code != http.StatusOK {
		t.Errorf("/readyz answers %d: %s", code, body)
	}
	b.Exec(t, `ALTER TABLE cdc_relay.checkpoints DROP CONSTRAINT broken`)
	await.For(t, "the job to work again", func() bool {
		_, metrics := GetBody("http://" + address + "/metrics")
		return !strings.Contains(metrics, overdue)
	})
}
