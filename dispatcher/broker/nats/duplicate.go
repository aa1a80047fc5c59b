package nats

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
)

const (
	readSubject = "$JS.API.STREAM.MSG.GET." // The stream's name follows.
	readTimeout = 2 * time.Second
	// subjectHeader has the subject that the relay has published to. A server or a stream may map it to another one.
	subjectHeader = "cdc-relay-subject"
)

// store returns nil when the stream has a message.
//
// A stream compares ids across all its subjects, and acknowledges a duplicate as a success. The earlier message may be
// that of another destination, or of another installation whose ids also count from 1. So a duplicate counts only if
// the stored message is the same. Otherwise the message gets an id that no different message can have. If the stored
// message can't be read, that may repeat it, which is better than losing it.
func (p *Publisher) store(ctx context.Context, message *nats.Msg) (*jetstream.PubAck, error) {
	ack, err := p.publish(ctx, message)
	if err != nil || !ack.Duplicate {
		return ack, err
	}
	own := fingerprint(message.Subject, message.Header, message.Data)
	stored, err := p.read(ctx, ack.Stream, ack.Sequence)
	if err == nil && fingerprint(stored.Subject, stored.Header, stored.Data) == own {
		return ack, nil
	}
	message.Header.Set(jetstream.MsgIDHeader, message.Header.Get(jetstream.MsgIDHeader)+"/"+own)
	return p.publish(ctx, message)
}

// fingerprint is the same for all attempts of a delivery, in every process. A stored message without
// subjectHeader has the same fingerprint unless its subject was mapped.
func fingerprint(subject string, header nats.Header, body []byte) string {
	sum, subject := sha256.New(), cmp.Or(header.Get(subjectHeader), subject)
	fmt.Fprintf(sum, "%s\n%s\n%s\n", subject, header.Get("cdc-relay-lsn"), header.Get("cdc-relay-committed-at"))
	sum.Write(body)
	return fmt.Sprintf("%.16x", sum.Sum(nil))
}

// read returns a stored message. It uses the client's older API, because the newer one would also need the permission
// to read the stream's settings.
func (p *Publisher) read(ctx context.Context, stream string, sequence uint64) (stored *nats.RawStreamMsg, err error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	client, err := p.connection().JetStream()
	if err != nil {
		return nil, err
	}
	err = p.request(ctx, readSubject+stream, func(ctx context.Context) error {
		stored, err = client.GetMsg(stream, sequence, nats.Context(ctx))
		return err
	})
	return stored, err
}

// checkReading warns if the relay may not read the messages of a stream. It asks for one that doesn't exist.
func (p *Publisher) checkReading(ctx context.Context, stream string, report *broker.Report) {
	_, err := p.read(ctx, stream, math.MaxInt64)
	if errors.Is(err, nats.ErrPermissionViolation) {
		report.Warn("the relay may not read its messages, so it can't drop a repeat after a lost response or a crash",
			"allow publishing to "+readSubject+stream)
	}
}
