package e2e

import (
	"fmt"
	"testing"
)

// TestTwoInstallationsShareOneDatabase runs two relays with separate schemas on one outbox. A long replay of one
// doesn't delay a replay of the other.
func TestTwoInstallationsShareOneDatabase(t *testing.T) {
	t.Parallel()
	one := setup(t, "")
	other := &testbed{Database: one.Database, receiver: newReceiver(t)}
	other.configureAs(
		t, fmt.Sprintf("url: %q, schema: other", one.URL),
		other.destination("main", other.receiver.URL)+"outbox: { mark_processed: false }\n",
	)
	other.replaceConfig(
		t, fmt.Sprintf("{ name: %s, publication: %[1]s }", one.Name),
		fmt.Sprintf("{ name: %s_other, publication: %[1]s_other }", one.Name),
	)
	for _, b := range []*testbed{one, other} {
		if code, out, errs := b.run(t, "init"); code != 0 {
			t.Fatalf("init: exit code %d\n%s%s", code, out, errs)
		}
		defer b.start(t).stop(t)
	}
	one.insertNumbers(t, 1, 50)
	one.receiver.await(50)
	other.receiver.await(50)
	if code, out, errs := one.run(t, "replay", "--since", "1h", "--rate", "1", "--detach"); code != 0 {
		t.Fatalf("replay: exit code %d\n%s%s", code, out, errs)
	}
	one.receiver.await(52)
	if code, out, errs := other.run(t, "replay", "--since", "1h"); code != 0 {
		t.Errorf("the other's replay: exit code %d\n%s%s", code, out, errs)
	}
	if n := len(one.receiver.requests()); n >= 100 {
		t.Errorf("the first replay already ended with %d requests, so the test proves nothing", n)
	}
	if n := len(other.receiver.requests()); n != 100 {
		t.Errorf("the other had %d requests, want 100", n)
	}
}
