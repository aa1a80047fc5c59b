package wiring

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
)

func TestCloudEventsSourceIsTheSameForAllShards(t *testing.T) {
	t.Parallel()
	sources := make(chan string, 1)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		sources <- r.Header.Get("Ce-Source")
	}))
	defer receiver.Close()
	cfg := config.Default()
	d := config.Destination{
		Name: "main", URL: receiver.URL, Body: "cloudevents-binary", Secrets: []string{"x"}, AllowPrivateNetworks: true,
	}
	d.ApplyDefaults()
	for _, shard := range append(sharding.All(1), sharding.All(2)...) {
		s, err := (&Destinations{Config: &cfg, Shard: shard}).Sender(&d)
		if err != nil {
			t.Fatal(err)
		}
		event := &outbox.Event{ID: "1", Payload: []byte("{}")}
		if result, err := s.Send(t.Context(), sender.Round{Event: event, Attempts: 1}); len(sources) == 0 {
			t.Fatalf("nothing was sent: %+v, %v", result, err)
		}
		if got := <-sources; got != "/cdc-relay/cdc_relay" {
			t.Errorf("shard %+v sends the source %q", shard, got)
		}
	}
}
