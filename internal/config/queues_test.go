package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker/kinds"
)

func TestQueuePagesHaveValidExamples(t *testing.T) {
	t.Setenv("KAFKA_PASSWORD", "of-Kafka")
	t.Setenv("PASSWORD", "of-RabbitMQ")
	t.Setenv("REDIS_PASSWORD", "of-Redis")
	for _, name := range append(kinds.Names(), "README") {
		page, err := os.ReadFile(filepath.Join("../../docs/queues", name+".md"))
		if err != nil {
			t.Error(err)
			continue
		}
		_, example, _ := strings.Cut(string(page), "```yaml\n")
		example, _, found := strings.Cut(example, "```")
		if !found {
			t.Errorf("%s has no config", name)
		}
		cfg, err := load(t, "database: { url: \"postgres://relay@db/shop\" }\n"+example)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if kind := cfg.Destinations[0].Kind; name != "README" && kind != name {
			t.Errorf("%s is about %s", name, kind)
		}
	}
}

func TestLoadRejectsInvalidQueues(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ destination, want string }{
		"requests' keys": {`kind: nats, url: "nats://a/b", method: PUT`, "kind: is nats, and method is only for http"},
		"requests' form": {
			`kind: sqs, url: "https://sqs.eu-west-1.amazonaws.com/1/a", body: cloudevents-binary`,
			"cloudevents-binary is only for http",
		},
		"no subject":    {`kind: nats, url: "nats://a"`, "names no subject"},
		"no such field": {`kind: kafka, url: "kafka://a:1,b:2/{evnt_type}"`, "names {evnt_type}; there are {id}"},
		"no place for it": {
			`kind: sns, url: "arn:aws:sns:eu-west-1:1:{event_type}"`,
			"has a {placeholder}, which a destination of kind sns doesn't support",
		},
		"a topic's name":   {`kind: pubsub, url: orders`, "is not as in projects/my-project/topics/orders"},
		"another service":  {`kind: sns, url: "arn:aws:sqs:eu-west-1:1:a"`, "is not as in arn:aws:sns:"},
		"no bus":           {`kind: eventbridge, url: "arn:aws:events:eu-west-1:1:rule/a"`, "event-bus/orders"},
		"no queue":         {`kind: servicebus, url: "https://shop.servicebus.windows.net"`, "is no queue's or topic's URL"},
		"no exchange":      {`kind: rabbitmq, url: "amqp://a/"`, "names neither an exchange nor"},
		"no stream":        {`kind: redis, url: "redis://a/0"`, "names no stream"},
		"no number":        {`kind: redis, url: "redis://a/shop?stream=b"`, "a database's number"},
		"no such login":    {`kind: kafka, url: "kafka://u:p@a:1/b?sasl=oauth"`, "has another sasl than"},
		"a bad secret too": {`kind: nats, url: "nats://a/b", secrets: [ "whsec_!" ]`, "secrets"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, err := load(
				t, "database: { url: \"postgres://relay@db/shop\" }\ndestinations: [ { name: a, "+c.destination+" } ]\n",
			)
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v, want %q", err, c.want)
			}
		})
	}
}
