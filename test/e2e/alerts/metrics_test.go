package alerts

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// setupWithInbox starts a relay and an inbox whose handler is unreachable.
func setupWithInbox(t *testing.T) (*AdminTestbed, *InboxTestbed) {
	t.Helper()
	address := ports.Free(t)
	a := SetupAdmin(t, fmt.Sprintf(
		"inbox: { listen: %q, partners: [ { name: shop, preset: standard, secrets: [ %s ] }, "+
			"{ name: stores, preset: standard, tenant_secrets: true } ], "+
			"processing: { handler: { url: %q, secrets: [ %s ] } } }\n", address, Secret, "http://"+ports.Free(t), Secret))
	return a, &InboxTestbed{Testbed: a.Testbed, Address: address}
}

// TestWatchedSeriesExistBeforeTheirFirstIncrease takes the metrics from the alert rules and the dashboard. A series
// that begins with its first increase has no rate.
func TestWatchedSeriesExistBeforeTheirFirstIncrease(t *testing.T) {
	t.Parallel()
	a, inbound := setupWithInbox(t)
	awaitUnrepaired(t, a.Testbed, 1, "new_dead_letters", "main", 0) // A gauge begins with its first count.
	awaitUnrepaired(t, a.Testbed, 1, "new_quarantined", "shop", 0)
	selectors := watchedSelectors(t)
	var before, missing []string
	defer func() {
		if len(missing) > 0 {
			t.Logf("missing: %s", strings.Join(missing, ", "))
		}
	}()
	await.For(t, "a series for each selector", func() bool {
		before, missing = watchedSeries(t, a, selectors), nil
		for _, s := range selectors {
			if !slices.ContainsFunc(before, s.matches) {
				missing = append(missing, s.text)
			}
		}
		return len(missing) == 0
	})

	a.Receiver.RespondWith(func(w http.ResponseWriter, r Request) {
		if r.Header.Get("Cdc-Relay-Event-Type") == "order.gone" {
			w.WriteHeader(http.StatusGone)
		}
	})
	inbound.Deliver(t, "evt-1", `{}`)
	GetBody("http://" + inbound.Address + "/webhooks/shop")
	GetBody("http://" + inbound.Address + "/webhooks/unknown")
	a.MustRun(t, "checkpoint", "save", "before")
	a.Insert(t, "order.paid", `{}`)
	a.Insert(t, "order.gone", `{}`)
	a.AwaitConfirmed(t)
	a.MustRun(t, "replay", "--from-checkpoint", "before", "--event-type", "order.paid")
	await.For(t, "the replay's end", func() bool {
		return database.One[int](t, a.Database, `SELECT count(*)::int FROM cdc_relay.replays WHERE state = 'DONE'`) == 1
	})
	for _, series := range watchedSeries(t, a, selectors) {
		if !slices.Contains(before, series) {
			t.Errorf("%s began with its first increase", series)
		}
	}

	a.ReplaceConfig(t, "partners: [ ", "partners: [ { name: added, preset: github, secrets: [ x ] }, ")
	a.ReplaceConfig(t, "\ndestinations:\n", a.Destination("added", a.Receiver.URL))
	a.Relay.Reload(t)
	rename := strings.NewReplacer(`="main"`, `="added"`, `="shop"`, `="added"`)
	await.For(t, "an added destination and partner to have the same series", func() bool {
		after := watchedSeries(t, a, selectors)
		missing = nil
		for _, series := range before {
			if !slices.Contains(after, rename.Replace(series)) {
				missing = append(missing, rename.Replace(series))
			}
		}
		return len(missing) == 0
	})
}

// selector is a metric with the conditions on its labels, as an alert or a panel reads it.
type selector struct {
	text, metric string
	labels       []*regexp.Regexp
}

func (s selector) matches(series string) bool {
	name, _, _ := strings.Cut(series, "{")
	isMissing := func(label *regexp.Regexp) bool { return !label.MatchString(series) }
	return name == s.metric && !slices.ContainsFunc(s.labels, isMissing)
}

// watchedSeries returns the series of a scrape whose metric has a selector, without their values.
func watchedSeries(t *testing.T, a *AdminTestbed, selectors []selector) (found []string) {
	t.Helper()
	_, text := a.Call(t, http.MethodGet, "/metrics", OperatorToken, "")
	for _, m := range regexp.MustCompile(`(?m)^((\w+)(?:\{.*\})?) `).FindAllStringSubmatch(text, -1) {
		if slices.ContainsFunc(selectors, func(s selector) bool { return s.matches(m[1]) }) {
			found = append(found, m[1])
		}
	}
	return found
}

// watchedSelectors returns the selectors of the alert rules and the dashboard.
func watchedSelectors(t *testing.T) (all []selector) {
	t.Helper()
	metric := regexp.MustCompile(`\b((?:cdc_relay|process|go)_[a-z_]+)\b(?:\{([^}]*)\})?`)
	label := regexp.MustCompile(`([a-z_]+)(=|=~|!=|!~)"([^"]*)"`)
	for _, path := range []string{"prometheus/alerts.yaml", "grafana/cdc-relay.json"} {
		text, err := os.ReadFile("../../../deploy/" + path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range metric.FindAllStringSubmatch(strings.ReplaceAll(string(text), `\"`, `"`), -1) {
			s := selector{text: m[0], metric: m[1]}
			for _, l := range label.FindAllStringSubmatch(m[2], -1) {
				value := l[3]
				if l[2][0] == '!' || strings.HasPrefix(value, "$") {
					value = `[^"]+`
				}
				if l[1] != "job" { // Prometheus adds it.
					s.labels = append(s.labels, regexp.MustCompile(`[{,]`+l[1]+`="(`+value+`)"`))
				}
			}
			// The released rule fires on any series of this metric, even at 0; see TestG15SlowDestinationIsLate.
			// Idle partners have only the series whose rate an alert reads; see telemetry.Inbox.Expect.
			// The sum of all answers is only a denominator, and its alert waits for a whole window.
			isLazy := s.metric == "cdc_relay_inbox_rows" || s.text == "cdc_relay_inbox_answers_total"
			isLazy = isLazy || strings.HasPrefix(path, "grafana") &&
				slices.Contains([]string{
					"cdc_relay_inbox_answers_total", "cdc_relay_inbox_answer_seconds_bucket",
					"cdc_relay_inbox_attempts_total",
				}, s.metric)
			if s.metric != "cdc_relay_late_seconds" && !isLazy {
				all = append(all, s)
			}
		}
	}
	if len(all) < 60 {
		t.Fatalf("alerts and dashboard have only %d selectors", len(all))
	}
	return all
}

func TestPrometheusSeesAFirstBurstBetweenTwoScrapes(t *testing.T) {
	long.Test(t)
	t.Parallel()
	a, inbound := setupWithInbox(t)
	site, err := url.Parse(a.Site)
	if err != nil {
		t.Fatal(err)
	}
	// Prometheus goes on scraping after the test's context has ended, so the gate uses only the request's context.
	proxy := httputil.NewSingleHostReverseProxy(site)
	var scraping sync.Mutex
	gate := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		scraping.Lock()
		defer scraping.Unlock()
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(gate.Close)
	rules, err := os.ReadFile("../../../deploy/prometheus/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	quickRules := filepath.Join(t.TempDir(), "rules.yaml")
	WriteFile(t, quickRules, strings.ReplaceAll(string(rules), "for: 2m", "for: 2s"))
	prometheus := startMonitor(t, "prometheus", fmt.Sprintf(`
global: { scrape_interval: 1s, evaluation_interval: 1s }
rule_files: [ %q ]
scrape_configs: [ { job_name: cdc-relay, authorization: { credentials: %q }, static_configs: [ { targets: [ %q ] } ] } ]
`, quickRules, OperatorToken, gate.Listener.Addr()), "--storage.tsdb.path=data")
	hasResult := func(query string) bool {
		_, answer := GetBody("http://" + prometheus + "/api/v1/query?query=" + url.QueryEscape(query))
		return gjson.Get(answer, "data.result.0").Exists()
	}
	await.For(t, "the first scrapes", func() bool { return hasResult(`sum_over_time(up[1m]) > 1`) })
	const alert = `ALERTS{alertname="CdcRelayInboxNotStoring",partner="shop"`
	if hasResult(alert + `}`) {
		t.Fatal("the alert is there before the burst")
	}

	a.Exec(t, `ALTER TABLE webhook_inbox ADD CHECK (false)`)
	scraping.Lock()
	for n := range 20 {
		if code, _, _ := Post(inbound.Signed(t, fmt.Sprint("evt-", n), `{}`)); code != http.StatusServiceUnavailable {
			t.Errorf("the inbox answers %d, want 503", code)
		}
	}
	scraping.Unlock()
	await.For(t, "the alert to fire", func() bool { return hasResult(alert + `,alertstate="firing"}`) })
}

func TestWrongNameRaisesNoAlertAboutReplays(t *testing.T) {
	t.Parallel()
	a := SetupAdmin(t, "")
	a.WantExit(t, "replay --destination mian --since 1h", 2, "did you mean main?")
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
