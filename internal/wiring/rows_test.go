package wiring

import (
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/batch"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/destination"
)

func TestDynamicDestinationHasBatchLimitsBeforeItsSender(t *testing.T) {
	cfg := config.Default()
	rows := rowDestinations{Destinations: Destinations{Config: &cfg}}
	created, err := rows.Create(destination.Row{
		Name: "billing", URL: "https://example.com/hooks", Secrets: []string{"whsec_YWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFh"},
		Settings: []byte(`{"batch": {"max_events": 10, "max_wait": "20ms"}}`),
	})
	want := batch.Limits{MaxEvents: 10, MaxWait: 20 * time.Millisecond, MaxBytes: 1 << 20}
	if err != nil || created.Batches != want {
		t.Errorf("got %+v, %v; want %+v", created.Batches, err, want)
	}
}
