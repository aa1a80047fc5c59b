package days

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// gaugeInterval is longer than a process waits between two readings of a gauge.
const gaugeInterval = 16 * time.Second

// look notes what an operator sees at a moment of the day: the headline of status, and the alert rules that would fire.
func (i *installation) look(when string) {
	out, _ := i.command("status --output json").Output() // Its exit code follows from the level.
	var status struct {
		Summary struct{ Level, Sentence string }
	}
	if err := json.Unmarshal(out, &status); err != nil || status.Summary.Level == "" {
		i.t.Fatalf("status has no headline: %v\n%s", err, out)
	}
	if headline := status.Summary; headline.Level != "ok" {
		subjects := slices.Compact(slices.Sorted(slices.Values(subject.FindAllString(headline.Sentence, -1))))
		i.t.Logf("%s, status says: %s", when, headline.Sentence)
		i.complain("%s, status has the level %s for %s", when, headline.Level, cmp.Or(strings.Join(subjects, " "), "all"))
	}
	rules := i.firingRules(i.leader.firstScrape, i.leader.scrape())
	if len(rules) > 0 { // A gauge may still show a trouble that is over.
		<-time.After(gaugeInterval)
		rules = i.firingRules(i.leader.firstScrape, i.leader.scrape())
	}
	for _, rule := range rules {
		i.complain("%s, %s would fire", when, rule)
	}
}

// subject matches the names of a site's destinations, partners and tenants. Which of many tenants is named is chance.
var subject = regexp.MustCompile(`\b(d\d|shops|tenant|endpoint)\b`)

// scrape returns the metrics; nothing if the process doesn't answer.
func (p *process) scrape() string {
	response, err := http.Get("http://" + p.admin + "/metrics")
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return string(text)
}

var (
	sample    = regexp.MustCompile(`(?m)^(cdc_relay_.*) (\S+)$`)
	alertName = regexp.MustCompile(`alertname="(\w+)"`)
)

// firingRules returns the alert rules that fire if the metrics change from first to last, and then stay for a quarter
// of an hour. It lets promtool expect no alert, and reads the names from its objection.
func (i *installation) firingRules(first, last string) (rules []string) {
	before := make(map[string]string)
	for _, s := range sample.FindAllStringSubmatch(first, -1) {
		before[s[1]] = s[2]
	}
	var test strings.Builder
	fmt.Fprintf(&test, `rule_files: [ %q ]
tests:
- interval: 1m
  promql_expr_test: [ { expr: 'max_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 17m } ]
  input_series:
`, i.program.rules)
	for _, s := range sample.FindAllStringSubmatch(last, -1) {
		if !strings.Contains(s[1], "_bucket{") {
			fmt.Fprintf(&test, "  - { series: %q, values: %s%s }\n", s[1], cmp.Or(before[s[1]], "0"),
				strings.Repeat(" "+s[2], 17))
		}
	}
	file := filepath.Join(i.t.TempDir(), "test.yaml")
	if err := os.WriteFile(file, []byte(test.String()), 0o600); err != nil {
		i.t.Fatal(err)
	}
	out, err := exec.Command("promtool", "test", "rules", file).CombinedOutput()
	for _, name := range alertName.FindAllSubmatch(out, -1) {
		rules = append(rules, string(name[1]))
	}
	if err != nil && rules == nil {
		i.t.Fatalf("promtool: %v\n%s", err, out)
	}
	return rules
}
