package processes

import (
	"fmt"
	"testing"

	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// TestTwoInstallationsShareOneDatabase runs two relays with separate schemas on one outbox. A long replay of one
// doesn't delay a replay of the other.
func TestTwoInstallationsShareOneDatabase(t *testing.T) {
	t.Parallel()
	one := Setup(t, "")
	other := &Testbed{Database: one.Database, Receiver: NewReceiver(t)}
	other.ConfigureAs(
		t, fmt.Sprintf("url: %q, schema: other", one.URL),
		other.Destination("main", other.Receiver.URL)+"outbox: { mark_processed: false }\n",
	)
	other.ReplaceConfig(
		t, fmt.Sprintf("{ name: %s, publication: %[1]s }", one.Name),
		fmt.Sprintf("{ name: %s_other, publication: %[1]s_other }", one.Name),
	)
	for _, b := range []*Testbed{one, other} {
		if code, out, errs := b.Run(t, "init"); code != 0 {
			t.Fatalf("init: exit code %d\n%s%s", code, out, errs)
		}
		defer b.Start(t).Stop(t)
	}
	one.InsertNumbers(t, 1, 50)
	one.Receiver.Await(50)
	other.Receiver.Await(50)
	if code, out, errs := one.Run(t, "replay", "--since", "1h", "--rate", "1", "--detach"); code != 0 {
		t.Fatalf("replay: exit code %d\n%s%s", code, out, errs)
	}
	one.Receiver.Await(52)
	if code, out, errs := other.Run(t, "replay", "--since", "1h"); code != 0 {
		t.Errorf("the other's replay: exit code %d\n%s%s", code, out, errs)
	}
	if n := len(one.Receiver.Requests()); n >= 100 {
		t.Errorf("the first replay already ended with %d requests, so the test proves nothing", n)
	}
	if n := len(other.Receiver.Requests()); n != 100 {
		t.Errorf("the other had %d requests, want 100", n)
	}
}
