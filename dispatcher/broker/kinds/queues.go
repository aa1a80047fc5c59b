//go:build !demo

package kinds

import (
	"github.com/cdc-relay/cdc-relay/dispatcher/broker/eventbridge"
	"github.com/cdc-relay/cdc-relay/dispatcher/broker/kafka"
	"github.com/cdc-relay/cdc-relay/dispatcher/broker/nats"
	"github.com/cdc-relay/cdc-relay/dispatcher/broker/pubsub"
	"github.com/cdc-relay/cdc-relay/dispatcher/broker/rabbitmq"
	"github.com/cdc-relay/cdc-relay/dispatcher/broker/redis"
	"github.com/cdc-relay/cdc-relay/dispatcher/broker/servicebus"
	"github.com/cdc-relay/cdc-relay/dispatcher/broker/sns"
	"github.com/cdc-relay/cdc-relay/dispatcher/broker/sqs"
)

func queues() map[string]Kind {
	return map[string]Kind{
		"eventbridge": {Check: eventbridge.Check, Open: eventbridge.Open, HTTP: true},
		"kafka": {
			Check: kafka.Check, Open: kafka.Open, Placeholders: true, Parameters: kafka.Parameters(),
			NeedsToken: kafka.NeedsToken, OpenWithToken: kafka.OpenWithToken,
		},
		"nats":   {Check: nats.Check, Open: nats.Open, Placeholders: true, Consume: nats.Consume},
		"pubsub": {Check: pubsub.Check, Open: pubsub.Open, Consume: pubsub.Consume},
		"rabbitmq": {
			Check: rabbitmq.Check, Open: rabbitmq.Open, Placeholders: true, Parameters: rabbitmq.Parameters(),
		},
		"redis": {
			Check: redis.Check, Open: redis.Open, Placeholders: true, Consume: redis.Consume, Parameters: redis.Parameters(),
		},
		"servicebus": {
			Check: servicebus.Check, Open: servicebus.Open, Consume: servicebus.Consume, HTTP: true,
			DeduplicatedIn: servicebus.DeduplicatedIn,
		},
		"sns": {Check: sns.Check, Open: sns.Open, HTTP: true, DeduplicatedIn: sns.DeduplicatedIn},
		"sqs": {Check: sqs.Check, Open: sqs.Open, Consume: sqs.Consume, HTTP: true, DeduplicatedIn: sqs.DeduplicatedIn},
	}
}
