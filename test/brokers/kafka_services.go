package brokers

import (
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// UseKafka starts a cluster for one test. With TLS, its certificate is self-signed.
func UseKafka(t *testing.T, withTLS bool) *Kafka {
	t.Helper()
	var options []kfake.Opt
	if withTLS {
		certified := httptest.NewTLSServer(nil)
		certified.Close()
		options = append(options, kfake.TLS(&tls.Config{Certificates: certified.TLS.Certificates}))
	}
	b, err := StartKafka("1048576", options...)
	Require(t, err)
	t.Cleanup(b.Stop)
	return b
}

// KafkaLogins counts the logins of a cluster.
type KafkaLogins struct{ Accepted, Rejected atomic.Int64 }

// RequireToken makes the cluster check each SASL login by OAUTHBEARER or AWS_MSK_IAM. verify gets the bearer token or
// the session token, and all that the client has sent. A session ends with its token, and a rejection quotes the token.
func (b *Kafka) RequireToken(verify func(token, sent string) (expires time.Time, err error)) *KafkaLogins {
	logins := &KafkaLogins{}
	b.cluster.ControlKey(int16(kmsg.SASLHandshake), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.cluster.KeepControl()
		return r.ResponseKind(), nil, true
	})
	b.cluster.ControlKey(int16(kmsg.SASLAuthenticate), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.cluster.KeepControl()
		sent := r.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes
		response := r.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		_, token, _ := strings.Cut(string(sent), "auth=Bearer ")
		token, _, _ = strings.Cut(token, "\x01")
		if signed := map[string]string{}; json.Unmarshal(sent, &signed) == nil {
			token, response.SASLAuthBytes = signed["x-amz-security-token"], []byte(`{"version":"2020_10_22"}`)
		}
		if expires, err := verify(token, string(sent)); err != nil {
			logins.Rejected.Add(1)
			response.ErrorCode, response.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new(err.Error()+": "+token)
		} else {
			logins.Accepted.Add(1)
			response.SessionLifetimeMillis = max(1, time.Until(expires).Milliseconds())
		}
		return response, nil, true
	})
	return logins
}

// ActAsEventHubs makes the cluster reject compressed batches, as the standard tier of Azure Event Hubs does. It returns
// the number of rejected requests, and the size of the largest.
// https://github.com/twmb/franz-go/issues/144
func (b *Kafka) ActAsEventHubs() (rejected, largest *atomic.Int64) {
	rejected, largest = new(atomic.Int64), new(atomic.Int64)
	b.cluster.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.cluster.KeepControl()
		largest.Store(max(largest.Load(), int64(len(r.AppendTo(nil)))))
		response, compressed := r.ResponseKind().(*kmsg.ProduceResponse), false
		for _, topic := range r.(*kmsg.ProduceRequest).Topics {
			answer := kmsg.ProduceResponseTopic{Topic: topic.Topic, TopicID: topic.TopicID}
			for _, p := range topic.Partitions {
				const attributesAt, codecBits = 21, 0x07 // https://kafka.apache.org/documentation/#recordbatch
				compressed = compressed || binary.BigEndian.Uint16(p.Records[attributesAt:])&codecBits != 0
				answer.Partitions = append(answer.Partitions, kmsg.ProduceResponseTopicPartition{
					Partition: p.Partition, ErrorCode: kerr.UnsupportedForMessageFormat.Code,
				})
			}
			response.Topics = append(response.Topics, answer)
		}
		if !compressed {
			return nil, nil, false
		}
		rejected.Add(1)
		return response, nil, true
	})
	return rejected, largest
}
