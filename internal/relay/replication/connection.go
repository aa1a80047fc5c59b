package replication

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/decoder"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
)

const (
	// tick is how long a read may block. It bounds the delay until a settled event, or the end of a context, is noticed.
	tick = 100 * time.Millisecond
	// answerTime is how long the server may take to answer before the stream begins.
	answerTime = 15 * time.Second
)

// errProtocol means that a message breaks the protocol. Nothing after it can be trusted, so the connection ends.
var errProtocol = errors.New("replication protocol")

// protocolError wraps an error in errProtocol; nil stays nil.
func protocolError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", errProtocol, err)
}

// connection is a replication connection. It belongs to one goroutine.
type connection struct {
	conn    *pgconn.PgConn
	clipper *clipper
	slot    string
	log     zerolog.Logger
	decoder *decoder.Assembler
	dater   dater
	pace    pace
	waker   waker
	server  string        // see serverStart
	pid     uint32        // of the walsender; a proxy reports a different pid when the connection opens
	timeout time.Duration // wal_sender_timeout; 0 for none
	heard   time.Time     // when the last message arrived
	keeps   int           // bytes of streamed transactions at most; 0 for protocol 1
	unwatch func()        // ends the watch for silence; nil until the stream starts
	warning string        // the server's last warning, until the end of a transaction

	from    outbox.LSN // the slot's position just before the stream; 0 without a slot, and on a standby server
	reached outbox.LSN // how far the stream has come; within a transaction, its commit
	failed  bool       // The server has refused the stream, or reading it has failed.
}

// incoming is a message from the server. Its zero value means that none concerned the relay.
type incoming struct {
	serverEnd  outbox.LSN // how far the server has read its WAL; 0 if the message doesn't say so
	keepalive  bool
	replyAsked bool
	change     decoder.Message // nil for a keepalive
}

// position returns how far the stream has come with a message; 0 if the message doesn't say so.
func (m incoming) position() outbox.LSN {
	switch change := m.change.(type) {
	case decoder.Begin:
		return change.FinalLSN
	case decoder.Commit:
		return change.TransactionEndLSN
	}
	if m.keepalive {
		return m.serverEnd
	}
	return 0
}

// connect opens a replication connection. The config comes from postgres.Server, whose settings make rows arrive in the
// form that the decoder reads.
func connect(ctx context.Context, config *postgres.Connector, slot string, log zerolog.Logger) (*connection, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	var frames *clipper
	conn, err := postgres.ConnectFiltered(ctx, config, func(network io.Reader) io.Reader {
		frames = newClipper(network)
		return frames
	})
	if err != nil {
		return nil, fmt.Errorf("open replication connection: %w", err)
	}
	return &connection{conn: conn, clipper: frames, slot: slot, log: log}, nil
}

func (c *connection) close() {
	if c.unwatch != nil {
		c.unwatch()
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	c.conn.Close(ctx)
}

// start starts the stream at the slot's own position, and so passes no position to the server. A position ahead of the
// slot's would silently skip events, and the server silently moves a position forward that is behind the slot's.
func (c *connection) start(ctx context.Context, sources decoder.Sources, publications ...string) error {
	names := make([]string, len(publications))
	for i, publication := range publications {
		names[i] = pgx.Identifier{publication}.Sanitize()
	}
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	if err := c.completeSources(ctx, &sources); err != nil {
		return err
	}
	options := pglogrepl.StartReplicationOptions{PluginArgs: []string{
		"proto_version '1'",
		"publication_names " + catalog.Literal(strings.Join(names, ",")),
		"messages 'true'", // Even without an outbox for messages, the relay needs them to log a warning.
	}}
	if c.keeps > 0 {
		options.PluginArgs[0] = "proto_version '2', streaming 'on'"
	}
	if err := pglogrepl.StartReplication(ctx, c.conn, pgx.Identifier{c.slot}.Sanitize(), 0, options); err != nil {
		c.failed = c.from != 0
		return fmt.Errorf("start replication on slot %q: %w", c.slot, err)
	}
	c.decoder, c.heard = decoder.NewAssembler(sources, c.keeps), time.Now()
	c.clipper.ignores = c.decoder.Ignores
	c.unwatch = postgres.WatchStream(c.conn)
	return nil
}

// readSettings reads wal_sender_timeout, the slot's position, and which server and process answer.
func (c *connection) readSettings(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	query := `SELECT setting, ` + serverStart + `, pg_backend_pid(), coalesce((SELECT confirmed_flush_lsn
			FROM pg_replication_slots WHERE slot_name = ` + catalog.Literal(c.slot) + ` AND NOT pg_is_in_recovery()), '0/0')
		FROM pg_settings WHERE name = 'wal_sender_timeout'`
	results, err := c.conn.Exec(ctx, query).ReadAll()
	if err != nil {
		return fmt.Errorf("read wal_sender_timeout: %w", err)
	}
	if len(results) != 1 || len(results[0].Rows) != 1 {
		return errors.New("read wal_sender_timeout: the server returned no setting")
	}
	milliseconds, err := strconv.Atoi(string(results[0].Rows[0][0]))
	if err != nil {
		return fmt.Errorf("read wal_sender_timeout: %w", err)
	}
	c.timeout = time.Duration(milliseconds) * time.Millisecond
	c.server = string(results[0].Rows[0][1])
	pid, err := strconv.ParseUint(string(results[0].Rows[0][2]), 10, 32)
	if err != nil {
		return fmt.Errorf("read the walsender's process id: %w", err)
	}
	c.pid = uint32(pid)
	c.from, err = outbox.ParseLSN(string(results[0].Rows[0][3]))
	c.reached = c.from
	return postgres.Failed("read the slot's position", err)
}

// statusInterval leaves three chances to send a status within wal_sender_timeout.
func (c *connection) statusInterval() time.Duration {
	const standard = 5 * time.Second
	if c.timeout == 0 {
		return standard
	}
	return max(min(c.timeout/3, standard), tick)
}

// receive waits up to one tick for the next message. If none has arrived yet, it first sleeps for the time that pace
// sets.
func (c *connection) receive(rest time.Duration, quiet int) (m incoming, err error) {
	defer func() { c.failed = err != nil }()
	if c.decoder.HasNext() { // A streamed transaction goes before everything that the server has sent after its commit.
		c.heard = time.Now()
		m.change, err = c.decoder.Next()
		c.reached = max(c.reached, m.position())
		return m, protocolError(err)
	}
	if c.clipper.network.Buffered() == 0 {
		c.waker.sleep(c.conn.Conn(), rest, quiet)
	}
	if err := c.waker.beginRead(c.conn.Conn()); err != nil {
		return m, fmt.Errorf("set read deadline: %w", err)
	}
	message, err := c.conn.ReceiveMessage(context.Background())
	if err != nil {
		if timeout, ok := errors.AsType[net.Error](err); !ok || !timeout.Timeout() || errors.Is(err, postgres.ErrSilent) {
			return m, fmt.Errorf("receive: %w", err)
		}
		return m, nil
	}
	c.heard = time.Now()
	switch received := message.(type) {
	case *pgproto3.CopyData:
		m, err = c.parse(received.Data)
		c.waker.isLull = m.keepalive && !c.decoder.InTransaction() && !c.decoder.HasStreamed()
		c.reached = max(c.reached, m.position())
		return m, protocolError(err)
	case *pgproto3.ErrorResponse:
		return m, streamError(pgconn.ErrorResponseToPgError(received))
	case *pgproto3.CopyDone, *pgproto3.CommandComplete, *pgproto3.ReadyForQuery:
		return m, errors.New("the server ended the stream")
	case *pgproto3.NoticeResponse:
		return m, c.notice(received)
	}
	return m, nil // Other messages report changed parameters.
}

// parse reads one message of the streaming replication protocol.
func (c *connection) parse(data []byte) (m incoming, err error) {
	if len(data) == 0 {
		return m, errors.New("empty message")
	}
	switch data[0] {
	case pglogrepl.PrimaryKeepaliveMessageByteID:
		keepalive, err := pglogrepl.ParsePrimaryKeepaliveMessage(data[1:])
		end := outbox.LSN(keepalive.ServerWALEnd)
		return incoming{serverEnd: end, keepalive: true, replyAsked: keepalive.ReplyRequested}, err
	case pglogrepl.XLogDataByteID:
		xlog, err := pglogrepl.ParseXLogData(data[1:])
		if err != nil {
			return m, err
		}
		m.serverEnd = outbox.LSN(xlog.ServerWALEnd)
		m.change, err = c.decoder.Decode(xlog.WALData, outbox.LSN(xlog.WALStart), xlog.ServerTime)
		return m, err
	}
	return m, fmt.Errorf("unknown message type %q", data[0])
}
