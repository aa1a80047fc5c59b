package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/lib/wakeup"
)

// Channel is the channel of all notifications to relays. A payload has the form schema.topic.
const Channel = "cdc_relay"

// Listener publishes a topic when something has changed in the database, so that its subscribers need not poll.
//
// It has two sources. Notifications arrive at once. The probe finds changes that have no trigger, and those whose
// notification was suppressed. Without a connection, the listener publishes all topics at short intervals.
type Listener struct {
	Connector *Connector // nil if the process has no connection to spare
	Schema    string     // notifications of other schemas are ignored
	// Probe is a query of one row, whose columns are named after topics. A topic is published when its value changes.
	Probe    string
	Interval func() time.Duration // until the next probe
	// Restart makes the listener reconnect before its next probe. After a switchover, the old server may still run.
	Restart wakeup.Signal
	Refused func() // called whenever the server refuses a connection because it shuts down or starts; may be nil
	Topics  *wakeup.Topics
	Log     zerolog.Logger
}

// PollInterval is how often a Listener without a connection publishes all topics.
const PollInterval = 500 * time.Millisecond

// stableAfter is how long a connection must last to end an outage.
const stableAfter = 5 * time.Second

// Run listens until ctx ends. It reconnects after each failure.
func (l *Listener) Run(ctx context.Context) error {
	logged := false // the current outage
	for failures := 0; ctx.Err() == nil; failures++ {
		if l.Connector == nil {
			l.pollUntil(ctx.Done())
			break
		}
		conn, err := l.connect(ctx, failures)
		if Code(err) == pgerrcode.CannotConnectNow && l.Refused != nil {
			l.Refused()
		}
		if err == nil {
			began := time.Now()
			err = l.listen(ctx, conn)
			// A standby, for example, accepts the connection and then refuses LISTEN.
			if err == nil || time.Since(began) > stableAfter {
				failures, logged = 0, false
			}
		}
		if err != nil && ctx.Err() == nil && !logged {
			logged = true
			l.Log.Warn().Err(err).Msg("could not listen for changes in the database; polling instead")
		}
	}
	return nil
}

func (l *Listener) pollUntil(done <-chan struct{}) {
	for ticks := time.Tick(PollInterval); ; {
		select {
		case <-ticks:
			l.Topics.PublishAll()
		case <-done:
			return
		}
	}
}

// connect waits longer with each failure, and then connects. Subscribers poll in the meantime.
func (l *Listener) connect(ctx context.Context, failures int) (conn *pgconn.PgConn, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		if failures > 0 {
			_ = backoff.Sleep(ctx, backoff.Wait(100*time.Millisecond, time.Minute, failures)) // connecting checks ctx
		}
		conn, err = l.Connector.connectSession(ctx, func(config *pgconn.Config) { config.OnNotification = l.notified })
	}()
	l.pollUntil(done)
	return conn, err
}

func (l *Listener) notified(_ *pgconn.PgConn, n *pgconn.Notification) {
	if topic, ours := strings.CutPrefix(n.Payload, l.Schema+"."); ours {
		l.Topics.Publish(topic)
	}
}

// listen returns when the connection fails, ctx ends or Restart is sent. It closes the connection.
func (l *Listener) listen(ctx context.Context, conn *pgconn.PgConn) error {
	defer func() {
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		conn.Close(closing)
	}()
	// The server sends no notification during a statement, so the probe must not wait for a lock. It follows the rule
	// of ByIndex, or it would keep the plan that it had when the tables were empty.
	done := Watch(ctx, conn)
	err := execute(ctx, conn,
		`SET lock_timeout = '250ms'; SET jit = off; SET enable_seqscan = off; SET enable_sort = off; LISTEN `+Channel)
	done()
	if err != nil {
		return fmt.Errorf("start listening: %w", err)
	}
	var last map[string]string // nil unless the last probe succeeded
	prepared := false
	for first := true; first || !l.Restart.Take(); first = false {
		values, err := l.probe(ctx, conn, &prepared)
		if conn.IsClosed() {
			return err
		}
		if err != nil && (first || last != nil) {
			l.Log.Warn().Err(err).Msg("could not check the database for changes; running all periodic jobs instead")
		}
		if last == nil || values == nil {
			l.Topics.PublishAll()
		}
		for topic, value := range values {
			if last != nil && value != last[topic] {
				l.Topics.Publish(topic)
			}
		}
		last = values
		if err := awaitNotifications(ctx, conn, l.Interval()); err != nil {
			return err
		}
	}
	return nil
}

// probe returns the values of the probe by topic. It prepares the query, whose planning costs more than its execution.
func (l *Listener) probe(ctx context.Context, conn *pgconn.PgConn, prepared *bool) (map[string]string, error) {
	defer Watch(ctx, conn)()
	if !*prepared {
		if _, err := conn.Prepare(ctx, "probe", l.Probe, nil); err != nil {
			return nil, fmt.Errorf("check for changes: %w", err)
		}
		*prepared = true
	}
	result := conn.ExecPrepared(ctx, "probe", nil, nil, nil).Read()
	if result.Err != nil {
		return nil, fmt.Errorf("check for changes: %w", result.Err)
	}
	if len(result.Rows) != 1 {
		return nil, errors.New("check for changes: the server returned no row")
	}
	values := make(map[string]string)
	for i, field := range result.FieldDescriptions {
		values[field.Name] += string(result.Rows[0][i]) + "\x00" // Several columns may have the same topic.
	}
	return values, nil
}

// awaitNotifications receives notifications for a time.
func awaitNotifications(ctx context.Context, conn *pgconn.PgConn, d time.Duration) error {
	waiting, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	for {
		if err := conn.WaitForNotification(waiting); err != nil {
			if ctx.Err() == nil && waiting.Err() != nil && !conn.IsClosed() {
				return nil
			}
			return fmt.Errorf("wait for notifications: %w", err)
		}
	}
}
