package alerts

import (
	"net/http"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// TestDoctorReportsOpenCircuitBreaker expects doctor to list the running relay and the destination whose circuit
// breaker is open.
func TestDoctorReportsOpenCircuitBreaker(t *testing.T) {
	t.Parallel()
	b := Setup(t, `
retry: { inline: { attempts: 1 }, schedule: [ 1h ] }
circuit_breaker: { failure_share: 0.5, min_rounds: 5, window: 10s, pause: 1h }
`)
	b.Receiver.RespondWith(func(w http.ResponseWriter, _ Request) { w.WriteHeader(http.StatusBadGateway) })
	b.MustRun(t, "init")
	if code, out, _ := b.Run(t, "doctor"); code != 0 || !strings.Contains(out, "none is running") {
		t.Errorf("doctor before the start: exit code %d\n%s", code, out)
	}
	relay := b.Start(t)
	Write(t, b, 20, 20)
	var code int
	var out string
	await.For(t, "doctor to report the circuit", func() bool {
		code, out, _ = b.Run(t, "doctor")
		return strings.Contains(out, "it is down")
	})
	if code != 2 || !strings.Contains(out, "streaming") ||
		!strings.Contains(out, "cdc-relay dlq causes --destination main") {
		t.Errorf("doctor: exit code %d\n%s", code, out)
	}
	relay.Stop(t)
}
