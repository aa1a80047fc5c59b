// Package brokers starts queues for tests and benchmarks, and has the checks that every kind of queue must pass:
//
//	Conform, AtLimits, Failover, Recovers, RefusesOneType
//	   │ events          ▲ Messages
//	   ▼                 │
//	broker.Sender ───► Broker
//
// NATS, Redis and RabbitMQ are the real servers. Kafka and Pub/Sub are the test servers of their client libraries.
// NATS and Pub/Sub are slow to link, so they have packages of their own: natstest and pubsubtest.
// Amazon and ServiceBus are stand-ins that enforce the documented limits; the wording of their errors is approximate.
package brokers

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
)

// Broker is one queue, which is empty at first.
type Broker interface {
	// URL returns the URL for a destination.
	URL() string
	// Restart restarts a real server. A stand-in drops and throttles some requests instead.
	Restart(ctx context.Context) error
	// Messages returns the stored messages in order.
	Messages(ctx context.Context) ([]Message, error)
	// Stop stops the server.
	Stop()
}

// Message is a stored message.
type Message struct {
	Header map[string]string // These are the headers or attributes, under their names in the queue.
	Body   []byte
}

// Local returns the address of a port on loopback.
func Local(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

// Retry calls try until it succeeds or ctx ends. RabbitMQ can take minutes to start on a busy machine.
func Retry(ctx context.Context, name string, try func() error) (err error) {
	await.Poll(3*time.Minute, func() bool {
		err = try()
		return err == nil || ctx.Err() != nil
	})
	if err != nil {
		return fmt.Errorf("waiting for %s: %w", name, err)
	}
	return nil
}
