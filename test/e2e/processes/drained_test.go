package processes

import (
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// TestUntilDrainedDeliversAllAndExits runs a job that delivers everything and exits, also while another relay
// streams the slot.
func TestUntilDrainedDeliversAllAndExits(t *testing.T) {
	t.Parallel()
	b := Setup(t, "admin: { listen: \"127.0.0.1:1\" }\n") // a privileged port: the job must not listen
	b.MustRun(t, "init")
	const rows = 5000
	b.Exec(t, SomeRows, rows)
	if code, _, stderr := b.Run(t, "run", "--until-drained"); code != 0 {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	if got := len(b.Receiver.Accepted()); got != rows {
		t.Errorf("%d requests, want %d", got, rows)
	}
	if left := database.One[int](t, b.Database,
		`SELECT count(*) FROM outbox_events WHERE processed_at IS NULL`); left != 0 {
		t.Errorf("%d rows are not marked", left)
	}

	b.Configure(t, b.Destination("main", b.Receiver.URL))
	b.Start(t)
	await.For(t, "the other relay to stream", func() bool {
		return database.One[bool](
			t, b.Database, `SELECT coalesce(bool_or(active), false) FROM pg_replication_slots WHERE slot_name = $1`, b.Name,
		)
	})
	b.Exec(t, SomeRows, rows)
	if code, _, stderr := b.Run(t, "run", "--until-drained"); code != 0 {
		t.Errorf("beside another process: exit code %d: %s", code, stderr)
	}
	if got := len(b.Receiver.Accepted()); got != 2*rows {
		t.Errorf("%d requests, want %d", got, 2*rows)
	}
}

// TestUntilDrainedReportsWhatIsLeft expects exit code 1 and the number of parked events if the receiver is down.
func TestUntilDrainedReportsWhatIsLeft(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := Setup(t, "")
	b.Configure(t, b.Destination("main", "http://"+ports.Free(t)))
	b.MustRun(t, "init")
	b.Exec(t, SomeRows, 500)
	code, _, stderr := b.Run(t, "run", "--until-drained", "--max", "1m")
	if code != 1 || !strings.Contains(stderr, "left behind: main: 500 parked, the next due at") {
		t.Errorf("exit code %d: %s", code, stderr[max(0, len(stderr)-1000):])
	}
	b.Exec(t, `UPDATE cdc_relay.dead_letters
		SET next_attempt_at = next_attempt_at + '1 day', updated_at = updated_at - interval '1 hour'`)
	code, _, stderr = b.Run(t, "run", "--until-drained")
	if code != 0 || !strings.Contains(stderr, "parked events are not due yet") {
		t.Errorf("with nothing due: exit code %d, want 0 and a warning: %s", code, stderr)
	}
	if code, _, stderr := b.Run(t, "run", "--max", "1m"); code != 2 || !strings.Contains(stderr, "--until-drained") {
		t.Errorf("--max alone: %d, %s", code, stderr)
	}
}

// TestUntilDrainedContinuesAfterKill kills a job, and expects the next one to deliver the rest.
func TestUntilDrainedContinuesAfterKill(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := Setup(t, "")
	b.MustRun(t, "init")
	const rows = 20_000
	b.Exec(t, SomeRows, rows)
	killed := exec.Command(Program, "--config", b.Config, "run", "--until-drained")
	if err := killed.Start(); err != nil {
		t.Fatal(err)
	}
	b.Receiver.Await(rows / 4)
	killed.Process.Kill()
	killed.Wait()
	began := time.Now()
	if code, _, stderr := b.Run(t, "run", "--until-drained"); code != 0 {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	t.Logf("the second run took %s", time.Since(began))
	if left := database.One[int](t, b.Database,
		`SELECT count(*) FROM outbox_events WHERE processed_at IS NULL`); left != 0 {
		t.Errorf("%d rows are not marked", left)
	}
}

func TestUntilDrainedIsDecidedByNoExtraAttempt(t *testing.T) {
	t.Parallel()
	b := SetupRepairs(t, "")
	b.Receiver.Refuse(http.StatusInternalServerError, "1")
	b.MustRun(t, "init")
	b.CommitNumber(t, "bad", 1)
	b.CommitNumber(t, "bad", 2)
	b.WantExit(t, "run --until-drained", 1, "left behind: main: 2 parked")

	b.CommitNumber(t, "good", 3) // Its success gives the bad event an extra attempt.
	b.WantExit(t, "run --until-drained", 0)
	if got := Bodies(b.Receiver.Requests()); !slices.Equal(got, []string{"1", "3", "1"}) {
		t.Errorf("the requests are %v, want 1 3 1", got)
	}

	b.WantExit(t, "dlq retry --all --state parked --detach", 0)
	b.WantExit(t, "run --until-drained", 1, "left behind")
}

func TestUntilDrainedWaitsForACatchUp(t *testing.T) {
	t.Parallel()
	b := SetupRepairs(t, "")
	b.Environment = []string{"CDC_RELAY_TEST_TEMPO=1"} // The catch-up then comes later than the check for the end.
	b.MustRun(t, "init")
	var requests atomic.Int32
	b.Receiver.RespondWith(func(w http.ResponseWriter, _ Request) {
		if n := requests.Add(1); n == 1 {
			w.WriteHeader(http.StatusInternalServerError)
		} else if n == 2 {
			<-time.After(100 * time.Millisecond)
		}
	})
	b.CommitNumber(t, "a", 1)
	b.CommitNumber(t, "b", 2)
	b.WantExit(t, "run --until-drained", 0)
}
