package upgrade

import (
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/kit"
	"github.com/cdc-relay/cdc-relay/test/released"
)

func TestOlderProcessSendsNoPayloadUnconverted(t *testing.T) {
	t.Parallel()
	before, log := released.Of(t, "0.9.0").Program(t), kit.NewReceiver(t)
	i := install(t, dynamicConfig)
	i.run(before, "init")
	i.addDestinations(log, "acme", "customer")
	i.run(current, "init")
	old := i.startProcess(before)
	i.await(`EXISTS (SELECT FROM cdc_relay.instances)`)

	versions := []string{ // The older release would reject the key in the file.
		"CDC_RELAY_PAYLOAD_VERSIONS_0_NAME=v1", "CDC_RELAY_PAYLOAD_VERSIONS_1_NAME=v2",
	}
	i.newVariables = append(i.newVariables, versions...)
	if out, err := i.command(current, "init").CombinedOutput(); !strings.Contains(string(out), "finish the upgrade") {
		t.Fatalf("init beside the older process returned %v: %s", err, out)
	}
	old.Stop(t)
	i.run(current, "init")
	i.Exec(t, `INSERT INTO outbox_events (id, tenant, payload) VALUES (gen_random_uuid(), 'acme', '1')`)
	old = kit.StartRelay(t, i.command(before, "run"))
	old.AwaitLog(t, "payload_versions")
	if got := log.Requests(); len(got) > 0 {
		t.Errorf("the older process has sent %v", got)
	}
	old.Kill()
	i.run(current, "run", "--until-drained")
	wantRequests(t, log, "/customer 1")
}
