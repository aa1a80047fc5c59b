package telemetry_test

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/internal/telemetry"
)

// TestEachAnswerOfTheInboxStartsAtZero takes the statuses from the code that answers partners.
func TestEachAnswerOfTheInboxStartsAtZero(t *testing.T) {
	t.Parallel()
	var source string
	for _, file := range []string{"receiver.go", "handshake.go", "preset.go"} {
		text, err := os.ReadFile("../../inbox/" + file)
		if err != nil {
			t.Fatal(err)
		}
		source += string(text)
	}
	registry := prometheus.NewRegistry()
	telemetry.NewInbox(registry).Expect([]string{"hub"})
	text := scrape(t, registry)
	for code := 200; code < 600; code++ {
		name, partner := strings.ReplaceAll(http.StatusText(code), " ", ""), "hub"
		if code == http.StatusNotFound {
			partner = ""
		}
		if name != "" && strings.Contains(source, "http.Status"+name) {
			has(t, text, fmt.Sprintf(`cdc_relay_inbox_answers_total{code="%d",partner=%q} 0`, code, partner))
		}
	}
	if strings.Contains(text, "cdc_relay_inbox_rows") {
		t.Error("the rows have a value before their first count")
	}
}

func TestRareOutcomesStartAtZero(t *testing.T) {
	t.Parallel()
	for others, hasDynamic := range map[string]bool{"": false, "rows": true} {
		registry := prometheus.NewRegistry()
		m := telemetry.NewRelay(registry, readings())
		m.Expect([]dispatcher.Destination{{Name: "a"}})
		m.ExpectOthers(hasDynamic)
		text := scrape(t, registry)
		has(t, text, `cdc_relay_outcomes_total{destination="a",outcome="delayed"} 0`,
			`cdc_relay_outcomes_total{destination="a",outcome="discarded"} 0`,
			`cdc_relay_replayed_total{destination="a",outcome="dead"} 0`,
			`cdc_relay_outcomes_total{destination="`+others+`",outcome="unmatched"} 0`)
		if got := strings.Contains(text, `outcome="customer_dead"} 0`); got != hasDynamic {
			t.Errorf("with dynamic destinations: %t; a series for customers' dead letters: %t", hasDynamic, got)
		}
	}
}
