package replication

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// report sends a standby status if one is due: after statusInterval, when the server asks, and when the watermark has
// moved.
func (s *session) report(ctx context.Context) error {
	now := time.Now()
	s.noteSilence(now)
	if s.useful() {
		s.stream.clearFailure()
	}
	watermark := s.stream.tracker.Watermark()
	moved := watermark > s.confirmed && now.Sub(s.lastStatus) >= tick
	if !moved && !s.replyAsked && now.Sub(s.lastStatus) < s.statusInterval {
		return nil
	}
	return s.confirm(ctx, watermark, now)
}

// sendStatus reports to the server that everything before a position is settled; 0 confirms nothing. It always sets all
// three positions: pglogrepl would fill an unset flush position with the write position.
func (s *session) sendStatus(ctx context.Context, settled outbox.LSN, wantsReply bool) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if settled != 0 {
		settled = max(settled, s.slotStart) // Some servers would move the slot back to the position of a backlog.
	}
	s.lastStatus = time.Now()
	at := pglogrepl.LSN(settled)
	return postgres.Failed("send standby status", pglogrepl.SendStandbyStatusUpdate(ctx, s.conn,
		pglogrepl.StandbyStatusUpdate{
			WALWritePosition: at, WALFlushPosition: at, WALApplyPosition: at, ReplyRequested: wantsReply,
		}))
}

// confirm confirms the watermark, and updates the status.
func (s *session) confirm(ctx context.Context, watermark outbox.LSN, now time.Time) error {
	moved := watermark > s.confirmed
	s.confirmed, s.replyAsked = watermark, false // The server may get the status even if sending fails.
	wantsReply := s.nextActivity() == reading && now.Sub(s.heard) > s.statusInterval/2
	if err := s.sendStatus(ctx, watermark, wantsReply); err != nil {
		return err
	}
	if moved && s.stream.options.Confirmed != nil {
		s.stream.options.Confirmed(watermark)
	}
	events, bytes := s.stream.tracker.InFlight()
	s.stream.update(func(st *Status) {
		st.Confirmed, st.ServerEnd, st.InFlight, st.Bytes = watermark, s.serverEnd, events, bytes
		st.Oldest, st.Settled = s.stream.tracker.Oldest(), s.stream.settledAt
	})
	return nil
}

// settle waits until nothing is in flight, or until ctx ends, and keeps the connection alive.
func (s *session) settle(ctx context.Context) error {
	s.stream.awaitsAll.Store(true)
	defer s.stream.awaitsAll.Store(false)
	return s.settleUntil(ctx, s.stream.drained)
}

func (s *session) settleUntil(ctx context.Context, done func() bool) error {
	for s.stream.absorb(); !done() && ctx.Err() == nil; s.stream.absorb() {
		if err := errors.Join(s.report(ctx), s.stream.yielded()); err != nil {
			return err
		}
		s.stream.await(ctx)
	}
	return nil
}

// drain stops reading, waits for the events in flight, confirms the watermark and ends the stream.
func (s *session) drain(ctx context.Context) error {
	if err := s.settle(ctx); err != nil {
		return err
	}
	if err := s.confirmLast(ctx); err != nil {
		return err
	}
	return postgres.Failed("end the stream", s.endCopy())
}

// confirmLast confirms the watermark for the last time, even if ctx has ended.
func (s *session) confirmLast(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	if err := s.confirm(ctx, s.stream.tracker.Watermark(), time.Now()); err != nil {
		return err
	}
	s.stream.options.Relay.Disconnected(ctx, s.confirmed, true)
	return nil
}

// endCopy ends the stream and reads what the server had sent meanwhile. Closing a connection with unread data resets
// it, and the reset could overtake the last status.
func (s *session) endCopy() error {
	if err := s.conn.Conn().SetDeadline(time.Now().Add(5 * time.Second)); err != nil {
		return err
	}
	s.conn.Frontend().Send(&pgproto3.CopyDone{})
	if err := s.conn.Frontend().Flush(); err != nil {
		return err
	}
	return s.awaitReady(context.Background())
}

// awaitReady discards messages until the server accepts the next command.
func (c *connection) awaitReady(ctx context.Context) error {
	c.waker.set(c.conn.Conn(), 1) // The answer is short.
	for {
		message, err := c.conn.ReceiveMessage(ctx)
		if _, ready := message.(*pgproto3.ReadyForQuery); ready || err != nil {
			return err
		}
	}
}
