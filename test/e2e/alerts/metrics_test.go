package alerts

import (
	"bufio"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// TestWatchedMetricsExist expects every metric and label that an alert or the dashboard uses.
func TestWatchedMetricsExist(t *testing.T) {
	t.Parallel()
	inbox := ports.Free(t)
	a := SetupAdmin(
		t,
		fmt.Sprintf(
			"inbox: { listen: %q, partners: [ { name: shop, preset: standard, secrets: [ %s ] } ], "+
				"processing: { handler: { url: %q, secrets: [ %s ] } } }\n",
			inbox, Secret, "http://"+ports.Free(t), Secret,
		),
	)
	a.Receiver.RespondWith(func(w http.ResponseWriter, r Request) {
		if r.Header.Get("Cdc-Relay-Event-Type") == "order.gone" {
			w.WriteHeader(http.StatusGone)
		}
	})
	inbound := &InboxTestbed{Testbed: a.Testbed, Address: inbox}
	inbound.Deliver(t, "evt-1", `{}`) // stays pending, since its handler is unreachable
	a.MustRun(t, "checkpoint", "save", "before")
	a.Insert(t, "order.paid", `{}`)
	a.Insert(t, "order.gone", `{}`)
	a.AwaitConfirmed(t)
	if code, _, errs := a.Run(t, "replay", "--from-checkpoint", "before", "--event-type", "order.paid"); code != 0 {
		t.Fatalf("replay: exit code %d\n%s", code, errs)
	}
	await.For(t, "the replay's end", func() bool {
		return database.One[int](t, a.Database, `SELECT count(*)::int FROM cdc_relay.replays WHERE state = 'DONE'`) == 1
	})
	wanted := watchedMetrics(t)
	delete(wanted, "cdc_relay_late_seconds") // It exists only during its alert; see TestG15SlowDestinationIsLate.
	if len(wanted) < 30 {
		t.Fatalf("alerts and dashboard use %d metrics", len(wanted))
	}
	var missing []string
	defer func() {
		if t.Failed() {
			t.Logf("missing: %s", strings.Join(missing, ", "))
		}
	}()
	await.For(t, "all metrics", func() bool {
		there := metrics(t, a)
		missing = nil
		for name, labels := range wanted {
			for _, label := range append(labels, "") {
				if !there[name][label] {
					missing = append(missing, name+" "+label)
				}
			}
		}
		return len(missing) == 0
	})
}

// metrics returns the labels of each metric of a scrape; each has the label "" too.
func metrics(t *testing.T, a *AdminTestbed) map[string]map[string]bool {
	t.Helper()
	_, text := a.Call(t, http.MethodGet, "/metrics", OperatorToken, "")
	found := map[string]map[string]bool{}
	sample := regexp.MustCompile(`^([a-z_]+)(?:\{(.*)\})? `)
	label := regexp.MustCompile(`([a-z_]+)="`)
	lines := bufio.NewScanner(strings.NewReader(text))
	for lines.Scan() {
		parts := sample.FindStringSubmatch(lines.Text())
		if parts == nil {
			continue
		}
		if found[parts[1]] == nil {
			found[parts[1]] = map[string]bool{"": true}
		}
		for _, l := range label.FindAllStringSubmatch(parts[2], -1) {
			found[parts[1]][l[1]] = true
		}
	}
	return found
}

// watchedMetrics returns the metrics and labels that alerts and dashboard use, except labels that Prometheus adds.
func watchedMetrics(t *testing.T) map[string][]string {
	t.Helper()
	wanted := map[string][]string{}
	metric := regexp.MustCompile(`\b((?:cdc_relay|process|go)_[a-z_]+)\b(?:\{([^}]*)\})?`)
	label := regexp.MustCompile(`([a-z_]+)=`)
	for _, path := range []string{"../../../deploy/prometheus/alerts.yaml", "../../../deploy/grafana/cdc-relay.json"} {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			if !strings.Contains(line, `expr`) {
				continue
			}
			for _, m := range metric.FindAllStringSubmatch(line, -1) {
				wanted[m[1]] = append(wanted[m[1]], "")
				for _, l := range label.FindAllStringSubmatch(m[2], -1) {
					if l[1] != "job" {
						wanted[m[1]] = append(wanted[m[1]], l[1])
					}
				}
			}
		}
	}
	return wanted
}

func TestWrongNameRaisesNoAlertAboutReplays(t *testing.T) {
	t.Parallel()
	a := SetupAdmin(t, "")
	a.WantExit(t, "replay --destination mian --since 1h", 0, "did you mean main?")
	a.MustRun(t, "replay", "--destination", "main", "--since", "1h")
	var metrics string
	await.For(t, "the metrics to count the second replay", func() bool {
		_, metrics = a.Call(t, "GET", "/metrics", OperatorToken, "")
		return strings.Contains(metrics, `cdc_relay_replays{state="DONE"} 1`)
	})
	if strings.Contains(metrics, `cdc_relay_replays{state="FAILED"} 1`) {
		t.Error("the replay to an unknown destination counts as failed")
	}
}
