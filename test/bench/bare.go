package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"golang.org/x/sync/errgroup"

	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
)

// What the relay is measured against: the same requests without any guarantee, and the
// same work of Postgres without a relay.

// bare is the result of a bare client.
type bare struct {
	rate float64
	cpu  time.Duration
}

// bareClient runs this program as a bare client, in a process of its own as the relay
// is, against a receiver of its own.
func (b *bench) bareClient(ctx context.Context, over protocol, requests, size int) (bare, error) {
	r := b.receiver(over)
	defer r.Close()
	self, err := os.Executable()
	if err != nil {
		return bare{}, err
	}
	cmd := exec.CommandContext(
		ctx, self, "-client", r.URL, "-events", strconv.Itoa(requests), "-ca", r.ca, "-over", string(over),
		"-size", strconv.Itoa(size),
	)
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return bare{}, fmt.Errorf("the bare client: %w", err)
	}
	first, last := r.span()
	return bare{float64(r.count()) / last.Sub(first).Seconds(), cmd.ProcessState.UserTime() +
		cmd.ProcessState.SystemTime()}, nil
}

// bareOptions configure a bare client.
type bareOptions struct {
	url         string
	requests    int
	body        []byte
	connections int
	over        protocol
	ca          string // file of the receiver's certificate; "" for none
}

// sendBare posts signed requests, one at a time per connection, and checks only the response status.
func sendBare(ctx context.Context, o bareOptions) error {
	signer, err := signature.NewSigner(signature.Standard(), []string{secret})
	if err != nil {
		return err
	}
	transport := &http.Transport{MaxIdleConnsPerHost: o.connections, ForceAttemptHTTP2: o.over == overHTTP2}
	if o.ca != "" {
		pem, err := os.ReadFile(o.ca)
		if err != nil {
			return err
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(pem)
	}
	client := &http.Client{Transport: transport}
	var left atomic.Int64
	left.Store(int64(o.requests))
	senders, ctx := errgroup.WithContext(ctx)
	for range o.connections {
		senders.Go(func() error {
			for left.Add(-1) >= 0 {
				if err := postBare(ctx, client, o, signer); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return senders.Wait()
}

func postBare(ctx context.Context, client *http.Client, o bareOptions, signer *signature.Signer) error {
	body, id := o.body, uuid.NewString()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, o.url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Idempotency-Key", id)
	for _, h := range signer.Sign(signature.Message{ID: id, Time: time.Now(), Body: body}) {
		request.Header.Set(h.Name, h.Value)
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("the receiver answered %s", response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

// receiveBare streams a slot to a position and confirms it, as pg_recvlogical does.
func (s *subject) receiveBare(ctx context.Context, slot, publication, until string) error {
	end, err := pglogrepl.ParseLSN(until)
	if err != nil {
		return err
	}
	config, err := pgconn.ParseConfig(s.url)
	if err != nil {
		return err
	}
	config.RuntimeParams["replication"] = "database"
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	options := pglogrepl.StartReplicationOptions{
		PluginArgs: []string{"proto_version '1'", fmt.Sprintf("publication_names '%s'", publication)},
	}
	if err := pglogrepl.StartReplication(ctx, conn, slot, 0, options); err != nil {
		return err
	}
	lastStatus := time.Now()
	for at := pglogrepl.LSN(0); at < end; {
		message, err := conn.ReceiveMessage(ctx)
		if err != nil {
			return err
		}
		data, ok := message.(*pgproto3.CopyData)
		if !ok {
			continue
		}
		switch data.Data[0] {
		case pglogrepl.XLogDataByteID:
			x, err := pglogrepl.ParseXLogData(data.Data[1:])
			if err != nil {
				return err
			}
			at = max(at, x.WALStart)
		case pglogrepl.PrimaryKeepaliveMessageByteID:
			k, err := pglogrepl.ParsePrimaryKeepaliveMessage(data.Data[1:])
			if err != nil {
				return err
			}
			at = max(at, k.ServerWALEnd)
		}
		if time.Since(lastStatus) > time.Second || at >= end {
			lastStatus = time.Now()
			status := pglogrepl.StandbyStatusUpdate{WALWritePosition: at}
			if err := pglogrepl.SendStandbyStatusUpdate(ctx, conn, status); err != nil {
				return err
			}
		}
	}
	return nil
}

// updateBare marks all rows as processed, a thousand in a statement.
func (s *subject) updateBare(ctx context.Context) error {
	const numberBatches = `CREATE TEMP TABLE ordered AS
			SELECT id, row_number() OVER (ORDER BY created_at) / 1000 AS batch FROM outbox_events;
		CREATE INDEX ON ordered (batch);
		ANALYZE ordered`
	if _, err := s.conn.Exec(ctx, numberBatches); err != nil {
		return err
	}
	for batch := 0; ; batch++ {
		tag, err := s.conn.Exec(
			ctx, `UPDATE outbox_events o SET processed_at = now() FROM ordered WHERE ordered.batch = $1 AND o.id = ordered.id`,
			batch,
		)
		if err != nil || tag.RowsAffected() == 0 {
			return err
		}
	}
}
