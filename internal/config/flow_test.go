package config

import (
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

func TestConcurrencyIsANumberOrAuto(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int{"auto": 1024, `"Auto"`: 1024, "0": 1024, "7": 7} {
		if cfg, err := load(t, withKeys("concurrency: "+text)); err != nil || cfg.Destinations[0].Concurrency != want {
			t.Errorf("%s is not read as %d: %v", text, want, err)
		}
	}
	if d, err := ParseSettings([]byte(`{"concurrency": "auto"}`)); err != nil || d.Concurrency != 1024 {
		t.Errorf("auto in a row is %d: %v", d.Concurrency, err)
	}
	if _, err := load(t, withKeys("concurrency: automatic")); err == nil || !strings.Contains(err.Error(), "or auto") {
		t.Errorf("the error of a mistake is %v", err)
	}
}

func TestOnlyStaticEndpointsWithoutBatchesAreAutoByDefault(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		d    Destination
		want int
	}{
		"static":  {Destination{}, 1024},
		"batches": {Destination{Batch: Batch{MaxEvents: 10}}, 64},
		"queue":   {Destination{Kind: "kafka"}, 64},
	} {
		if c.d.ApplyDefaults(); c.d.Concurrency != c.want {
			t.Errorf("%s: the default is %d, want %d", name, c.d.Concurrency, c.want)
		}
	}
	row, err := FromChecked(destination.Row{Name: "row", URL: "https://example.com"}, Destination{})
	if err != nil || row.Concurrency != 64 {
		t.Errorf("the default of a row is %d, want 64: %v", row.Concurrency, err)
	}
}

func TestKeysOfTheShareOfFailuresAreRefused(t *testing.T) {
	wantRefusals(t, minimal+"circuit_breaker: { window: 10s, pause: 1s, failure_share: 0 }",
		":5:20: circuit_breaker.window: no longer exists; hint: remove the key", "circuit_breaker.failure_share")
	if cfg := mustLoad(t, minimal+"circuit_breaker: { pause: 30s }"); !cfg.CircuitBreaker.PauseIsSet {
		t.Error("a pause with the default's value doesn't count as set")
	}
	t.Setenv("CDC_RELAY_CIRCUIT_BREAKER_MIN_ROUNDS", "5")
	wantRefusals(t, minimal, "CDC_RELAY_CIRCUIT_BREAKER_MIN_ROUNDS: circuit_breaker.min_rounds: no longer exists")
}
