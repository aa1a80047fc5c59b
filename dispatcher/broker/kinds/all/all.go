// Package all registers every kind of queue, and so links the SDKs of all brokers and clouds.
package all

import (
	// Each package registers its kind.
	_ "github.com/cdc-relay/cdc-relay/dispatcher/broker/eventbridge"
	_ "github.com/cdc-relay/cdc-relay/dispatcher/broker/kafka"
	_ "github.com/cdc-relay/cdc-relay/dispatcher/broker/nats"
	_ "github.com/cdc-relay/cdc-relay/dispatcher/broker/pubsub"
	_ "github.com/cdc-relay/cdc-relay/dispatcher/broker/rabbitmq"
	_ "github.com/cdc-relay/cdc-relay/dispatcher/broker/redis"
	_ "github.com/cdc-relay/cdc-relay/dispatcher/broker/servicebus"
	_ "github.com/cdc-relay/cdc-relay/dispatcher/broker/sns"
	_ "github.com/cdc-relay/cdc-relay/dispatcher/broker/sqs"
)
