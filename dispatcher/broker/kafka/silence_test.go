package kafka_test

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
	"github.com/cdc-relay/cdc-relay/dispatcher/broker/kafka"
	"github.com/cdc-relay/cdc-relay/test/brokers"
)

// deliverPastSilentSeed gives the client two seeds. The one that it tries first accepts connections and never answers,
// and the other leads to the cluster.
func deliverPastSilentSeed(t *testing.T, b *brokers.Kafka, trust *tls.Config) {
	t.Helper()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	working, _, _ := strings.Cut(strings.TrimPrefix(b.URL(), "kafka://"), ",")
	var choose sync.Once
	var first string
	transport := &http.Transport{TLSClientConfig: trust}
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		choose.Do(func() { first = address })
		if address == first {
			address = silent.Addr().String()
		} else if strings.HasPrefix(address, "example.com:") {
			address = working
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	open := func(url string, _ *http.Transport) (broker.Publisher, error) { return kafka.Open(url, transport) }
	sender := brokers.Sender(t, "kafka://example.com:1,example.com:2/events?tls="+strconv.FormatBool(trust != nil), open)
	brokers.DeliverWithin(t, 18*time.Second, sender, brokers.Event(1, 0, "{}")) // The client alone takes 20 s.
}

func TestSilentSeedIsSkipped(t *testing.T) {
	t.Parallel()
	deliverPastSilentSeed(t, start(t, 1<<20), nil)
}

func TestSeedThatIsSilentInTheTLSHandshakeIsSkipped(t *testing.T) {
	t.Parallel()
	certified := httptest.NewTLSServer(nil) // Its certificate is valid for example.com and 127.0.0.1.
	defer certified.Close()
	b, err := brokers.StartKafka("1048576", kfake.TLS(&tls.Config{Certificates: certified.TLS.Certificates}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Stop)
	deliverPastSilentSeed(t, b, certified.Client().Transport.(*http.Transport).TLSClientConfig)
}
