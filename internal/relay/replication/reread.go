package replication

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/decoder"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// RereadOptions select a part of a slot's WAL.
type RereadOptions struct {
	Config      *postgres.Connector
	Database    postgres.Executor // ordinary connections, for rows from before the column deliver_at
	Slot        string            // not the relay's own
	Publication string
	Additional  []string // publications to read as well
	Sources     decoder.Sources
	Until       outbox.LSN // Later commits are not read.
	Events      chan<- *outbox.Event
	// Temporary creates the slot, which the server drops with the connection. Its events are confirmed, so that no WAL is
	// kept for it.
	Temporary bool
	Began     func() // called when the reading begins; may be nil
}

// Reread sends the outbox's inserts from the slot's position on, in the order of their commits, and closes the channel
// at its end. It confirms nothing, so the slot can be read again.
func Reread(ctx context.Context, o RereadOptions) error {
	defer close(o.Events)
	c, err := connect(ctx, o.Config, o.Slot, zerolog.Nop())
	if err != nil {
		return err
	}
	defer c.close()
	if err := c.readSettings(ctx); err != nil {
		return err
	}
	if o.Temporary {
		slot := pgx.Identifier{o.Slot}.Sanitize()
		statement := "CREATE_REPLICATION_SLOT " + slot + " TEMPORARY LOGICAL pgoutput NOEXPORT_SNAPSHOT"
		if _, err := c.conn.Exec(ctx, statement).ReadAll(); err != nil {
			return fmt.Errorf("create a temporary slot: %w", err)
		}
	}
	if err := c.start(ctx, o.Sources, append([]string{o.Publication}, o.Additional...)...); err != nil {
		return err
	}
	if o.Began != nil {
		o.Began()
	}
	for r := (&rereading{connection: c, o: o}); !r.done; {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := r.step(ctx); err != nil {
			return fmt.Errorf("reread slot %q: %w", o.Slot, err)
		}
	}
	return nil
}

// rereading is one call of Reread. It belongs to its goroutine.
type rereading struct {
	*connection
	o          RereadOptions
	lastStatus time.Time
	open       bool       // A transaction is being read.
	read       outbox.LSN // the last position that was read, of a temporary slot
	done       bool
}

// Rests of a reader that only watches. Each read takes processor time from the application, so a fast stream is read
// seldom.
const (
	watchRest  = 20 * time.Millisecond
	watchQuiet = 256 << 10
)

// step reads one message, if one arrives before the next tick, and emits its event.
func (r *rereading) step(ctx context.Context) error {
	if err := r.report(ctx); err != nil {
		return err
	}
	rest, quiet := r.pace.rest(), streamQuiet
	if rest > 0 && r.o.Temporary {
		rest, quiet = watchRest, watchQuiet
	}
	m, err := r.receive(rest, quiet)
	if err != nil {
		return err
	}
	if m.keepalive {
		if m.replyAsked {
			r.lastStatus = time.Time{}
		}
		r.done = !r.open && m.serverEnd >= r.o.Until
		r.passed(m.serverEnd)
		return nil
	}
	switch change := m.change.(type) {
	case decoder.Begin:
		r.open, r.done = true, change.FinalLSN >= r.o.Until
	case decoder.Commit:
		r.open = false
		r.passed(change.TransactionEndLSN)
	case decoder.Insert:
		return r.send(ctx, change.Event)
	}
	return nil
}

// report keeps the connection alive. For a slot that is not temporary it sends the position 0, which confirms nothing.
func (r *rereading) report(ctx context.Context) error {
	if time.Since(r.lastStatus) < r.statusInterval() {
		return nil
	}
	r.lastStatus = time.Now()
	status := pglogrepl.StandbyStatusUpdate{WALWritePosition: pglogrepl.LSN(r.read), ReplyRequested: true}
	return pglogrepl.SendStandbyStatusUpdate(ctx, r.conn, status)
}

// passed sets the position up to which a temporary slot is confirmed.
func (r *rereading) passed(lsn outbox.LSN) {
	if r.o.Temporary && !r.open {
		r.read = max(r.read, lsn)
	}
}

// send emits an event, however long that takes, and keeps the connection alive.
func (r *rereading) send(ctx context.Context, event *outbox.Event) error {
	r.pace.count(r.heard)
	if event.Undated != nil {
		if err := r.date(ctx, event); err != nil {
			return err
		}
	}
	for {
		select {
		case r.o.Events <- event:
			return nil
		case <-time.After(tick):
			if err := r.report(ctx); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
