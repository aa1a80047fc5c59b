package doctor

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker/kinds"
	_ "github.com/cdc-relay/cdc-relay/dispatcher/broker/redis"
	"github.com/cdc-relay/cdc-relay/dispatcher/webhook"
	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/config"
)

func TestQueueAtTheAddressOfTheProxyIsRefused(t *testing.T) {
	proxy := httptest.NewServer(http.NotFoundHandler())
	defer proxy.Close()
	t.Setenv("HTTP_PROXY", proxy.URL)
	cfg := config.Default()
	d := config.Destination{Kind: "redis", URL: "redis://" + proxy.Listener.Addr().String() + "?stream=a"}
	d.ApplyDefaults()
	kind, _ := kinds.Of(d.Kind)
	_, err := inspectQueue(t.Context(), &wiring.Destinations{Config: &cfg}, &d, kind)
	if want := webhook.ErrPrivateNetwork.Error(); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}
