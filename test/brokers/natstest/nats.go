// Package natstest runs a real NATS server in the process of a test.
package natstest

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/cdc-relay/cdc-relay/internal/lib/freeport"
	"github.com/cdc-relay/cdc-relay/test/brokers"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// NATS is a NATS server in this process, with a stream of the subjects events.>.
type NATS struct {
	options *server.Options
	running *server.Server
}

// StartNATS starts a server that takes messages of at most limit bytes.
func StartNATS(ctx context.Context, limit int32) (*NATS, error) {
	port, err := freeport.Reserve()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "cdc-relay-nats-")
	if err != nil {
		return nil, err
	}
	b := &NATS{
		options: &server.Options{
			Host: "127.0.0.1", Port: port, MaxPayload: limit, JetStream: true, StoreDir: dir, NoSigs: true, NoLog: true,
		},
	}
	if err := b.start(); err != nil {
		b.Stop()
		return nil, err
	}
	err = b.Use(func(stream jetstream.JetStream) error {
		_, err := stream.CreateStream(ctx, jetstream.StreamConfig{Name: "EVENTS", Subjects: []string{"events.>"}})
		return err
	})
	if err != nil {
		b.Stop()
		return nil, err
	}
	return b, nil
}

func (b *NATS) start() (err error) {
	if b.running, err = server.NewServer(b.options.Clone()); err != nil {
		return err
	}
	b.running.Start()
	if !b.running.ReadyForConnections(time.Minute) {
		return errors.New("the NATS server doesn't start")
	}
	return nil
}

// UseNATS starts a server with a size limit of 1 MiB for one test.
func UseNATS(t *testing.T) *NATS {
	t.Helper()
	b, err := StartNATS(t.Context(), 1<<20)
	brokers.Require(t, err)
	t.Cleanup(b.Stop)
	return b
}

// URL implements brokers.Broker.
func (b *NATS) URL() string {
	return "nats://" + brokers.Local(b.options.Port) + "/events.{aggregate_type}"
}

// Address returns the host and port of the server.
func (b *NATS) Address() string { return brokers.Local(b.options.Port) }

// Subject returns the URL of a destination with one subject.
func (b *NATS) Subject(subject string) string {
	return "nats://" + brokers.Local(b.options.Port) + "/" + subject
}

// Restart implements brokers.Broker.
func (b *NATS) Restart(context.Context) error {
	b.running.Shutdown()
	b.running.WaitForShutdown()
	for _, port := range []int{b.options.Port, b.options.Cluster.Port} {
		if port == 0 { // The server has no cluster.
			continue
		}
		if err := ports.AwaitClosed(brokers.Local(port)); err != nil {
			return err
		}
	}
	return b.start()
}

// Raise restarts the server with another size limit.
func (b *NATS) Raise(ctx context.Context, limit int32) error {
	b.options.MaxPayload = limit
	return b.Restart(ctx)
}

// Reconfigure restarts the server with changed options.
func (b *NATS) Reconfigure(t *testing.T, change func(*server.Options)) {
	t.Helper()
	change(b.options)
	brokers.Require(t, b.Restart(t.Context()))
}

// Reload changes options without a restart.
func (b *NATS) Reload(t *testing.T, change func(*server.Options)) {
	t.Helper()
	change(b.options)
	brokers.Require(t, b.running.ReloadOptions(b.options.Clone()))
}

// Store replaces the subjects of the stream.
func (b *NATS) Store(t *testing.T, subjects ...string) {
	t.Helper()
	brokers.Require(t, b.Use(func(client jetstream.JetStream) error {
		_, err := client.UpdateStream(t.Context(), jetstream.StreamConfig{Name: "EVENTS", Subjects: subjects})
		return err
	}))
}

// Stop implements brokers.Broker.
func (b *NATS) Stop() {
	if b.running != nil {
		b.running.Shutdown()
		b.running.WaitForShutdown()
	}
	os.RemoveAll(b.options.StoreDir)
}

// Use calls do with a client of the server.
func (b *NATS) Use(do func(jetstream.JetStream) error) error {
	connection, err := nats.Connect("nats://" + brokers.Local(b.options.Port))
	if err != nil {
		return err
	}
	defer connection.Close()
	stream, err := jetstream.New(connection)
	if err != nil {
		return err
	}
	return do(stream)
}

// Messages implements brokers.Broker.
func (b *NATS) Messages(ctx context.Context) (all []brokers.Message, err error) {
	err = b.Use(func(client jetstream.JetStream) error {
		stream, err := client.Stream(ctx, "EVENTS")
		if err != nil {
			return err
		}
		for n := range stream.CachedInfo().State.LastSeq {
			m, err := stream.GetMsg(ctx, n+1)
			if err != nil {
				return err
			}
			header := make(map[string]string)
			for name, values := range m.Header {
				header[name] = values[0]
			}
			all = append(all, brokers.Message{Header: header, Body: m.Data})
		}
		return nil
	})
	return all, err
}

// Deduplicates reports that the stream drops a repeated id.
func (*NATS) Deduplicates() bool { return true }
