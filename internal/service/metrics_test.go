package service_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestCountersOfDynamicDestinationsStartAtZero(t *testing.T) {
	t.Parallel()
	b := setup(t, "destinations_table: { enabled: true }\n")
	b.run(t)
	address := b.awaitLog(t, `"address":"([^"]+)".*serving the admin page`)[1]
	await(t, "the counter is exported", func() bool {
		response, err := http.Get("http://" + address + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		return strings.Contains(string(text), `cdc_relay_outcomes_total{destination="rows",outcome="dead"} 0`)
	})
}
