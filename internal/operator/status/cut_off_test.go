package status

import (
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/outbox/health"
)

func TestStepForTheProxyFitsItsFailure(t *testing.T) {
	t.Parallel()
	for lastError, wantsLogin := range map[string]bool{
		outbox.ProxyWantsLogin: true, "no access token: " + outbox.ProxyWantsLogin: true,
		"proxyconnect tcp: connection refused": false,
	} {
		var saved health.Health
		saved.Note(noon, health.Attempt{Error: lastError, CutOffBy: outbox.Proxy})
		a := assessed(facts{Saved: saved}, Live{})
		for _, f := range []Finding{a.Findings[0], a.Conditions["billing"].Finding} {
			if f.Level != Critical || !strings.Contains(f.Sentence, "proxy") ||
				strings.Contains(f.NextStep, "password") != wantsLogin {
				t.Errorf("after %q, the finding is %+v", lastError, f)
			}
		}
	}
}
