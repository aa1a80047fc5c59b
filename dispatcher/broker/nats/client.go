package nats

import (
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// connect returns a client that connects in the background, also after it has lost its connection.
func (p *Publisher) connect() (jetstream.JetStream, error) {
	connection, err := nats.Connect(p.server, p.options...)
	if err != nil {
		return nil, err
	}
	client, err := jetstream.New(connection)
	if err != nil {
		connection.Close()
		return nil, err
	}
	return client, nil
}

// replaceClosed replaces a client that has closed itself. nats.go does so after any error of the server that it doesn't
// know to be temporary.
func (p *Publisher) replaceClosed() error {
	p.clientMu.Lock()
	defer p.clientMu.Unlock()
	if p.isClosed {
		return nats.ErrConnectionClosed
	}
	if !p.client.Conn().IsClosed() {
		return nil
	}
	client, err := p.connect()
	if err == nil {
		p.client = client
	}
	return err
}

func (p *Publisher) stream() jetstream.JetStream {
	p.clientMu.Lock()
	defer p.clientMu.Unlock()
	return p.client
}

func (p *Publisher) connection() *nats.Conn { return p.stream().Conn() }

// Close implements broker.Publisher.
func (p *Publisher) Close() error {
	p.clientMu.Lock()
	defer p.clientMu.Unlock()
	p.isClosed = true
	p.client.Conn().Close()
	return nil
}
