package replication

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cdc-relay/cdc-relay/decoder"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Under protocol 1, the WAL sender collects a large transaction on any table, and works through it at the commit. All
// later events wait for that. With streaming it works along with the writer; see decoder.Assembler.
//
// Protocol 1 remains the judge. If anything goes wrong while a streamed transaction is open, or if its events don't fit
// into memory, the stream falls back:
//
//	streaming ──any such error──► protocol 1 ──restart_lsn has passed the error──► streaming
//
// Both arrows are a new connection. The events have the same positions under both protocols, so the tracker recognizes
// those that it has emitted. That needs the lock under which the relay publishes a table: if a transaction has written
// to the table before, the WAL sender's caches decide whether it sends those rows, under either protocol.

// keptLimit is how many bytes of open transactions a connection keeps, besides the window.
func (s *Stream) keptLimit() int { return s.options.Window.Bytes / 2 }

// allowsStreaming reports whether any connection for some sources may use streaming. A streamed message doesn't name
// its savepoint, and a stream with an end waits for no writer.
func (o *Options) allowsStreaming(sources decoder.Sources) bool {
	return o.Protocol2 && len(sources.Messages) == 0 && o.Until == 0
}

// mayResumeStreaming reports whether the connection's reason for protocol 1 has passed.
func (s *session) mayResumeStreaming() bool {
	return s.hasFallenBack && s.stream.fallbackAt.Load() == 0
}

// errOtherProtocol ends a connection that needs the other protocol. The next connection follows at once, and the events
// in flight stay so: a slow destination may keep them for a minute.
var errOtherProtocol = fmt.Errorf("%w, with the other protocol", errRestart)

// errSearching is the reason for a fallback during a search, which doesn't look up savepoints.
var errSearching = fmt.Errorf("%w: the search for missed rows has met events in a savepoint", decoder.ErrNeedsProtocol1)

// fallBack returns the error that ends a connection. If a streamed transaction is open, the next connection has
// protocol 1, and the error no longer counts against the slot: its cause may be rolled back.
func (s *session) fallBack(err error) error {
	if !s.decoder.HasStreamed() {
		return err
	}
	s.stream.fallbackAt.Store(uint64(max(s.serverEnd, s.from)))
	if errors.Is(err, decoder.ErrNeedsProtocol1) {
		s.log.Info().Str("slot", s.slot).Str("reason", err.Error()).
			Msg("reading without streaming until a large transaction has passed")
		return errOtherProtocol
	}
	if isUndecodable(err) {
		return fmt.Errorf("within a streamed transaction: %s", err.Error())
	}
	return err
}

// prolongFallback keeps protocol 1 while transactions follow that would need it again. The caller has read an event of
// the current transaction.
func (s *session) prolongFallback(e *outbox.Event) {
	s.transactionBytes += e.Size()
	if s.hasFallenBack && s.transactionBytes > s.stream.keptLimit() {
		s.stream.fallbackAt.Store(uint64(s.transaction))
	}
}

// hasPassedFallback is true once a new connection would no longer read a position. Every transaction that was open
// there has then ended, and is confirmed. The second condition is for a server that was restored to an earlier state.
const hasPassedFallback = `SELECT EXISTS (SELECT FROM pg_replication_slots
	WHERE slot_name = $1 AND (restart_lsn > $2::text::pg_lsn OR pg_current_wal_lsn() < $2::text::pg_lsn))`

// CheckFallback ends a fallback whose reason has passed. It sends a query only during one.
func (s *Stream) CheckFallback(ctx context.Context) {
	at := s.fallbackAt.Load()
	if at == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 4*time.Second)
	defer cancel()
	hasPassed, err := postgres.Get[bool](ctx, s.options.Database, "read the slot's restart position",
		hasPassedFallback, s.options.Slot, outbox.LSN(at).String())
	if err == nil && hasPassed { // After an error, the next call tries again.
		s.fallbackAt.CompareAndSwap(at, 0)
	}
}

// selectStatuses returns no row on another server than $2; see errOtherServer.
const selectStatuses = `SELECT xid, coalesce(pg_xact_status(xid::text::xid8), 'unknown')
	FROM unnest($1::bigint[]) AS xid WHERE ` + serverStart + ` = $2`

// decideSavepoints asks the server which savepoints of a streamed transaction were committed.
//
// The barrier must be open. Until a synchronous standby has acknowledged the commit, the server calls them "in
// progress". The barrier's snapshot also supplies the epoch of their ids.
func (s *session) decideSavepoints(ctx context.Context) error {
	var ids []int64
	for _, xid := range s.decoder.Savepoints() {
		ids = append(ids, s.barrier.snapshot.Widen(xid))
	}
	var statuses map[int64]string
	err := s.keepAlive(ctx, func(ctx context.Context) (err error) {
		statuses, err = postgres.Map[int64, string](ctx, s.stream.options.Database, "look up savepoints",
			selectStatuses, ids, s.server)
		return err
	})
	if ctx.Err() != nil {
		return nil // The stream stops, and the next one reads the transaction again.
	}
	if err != nil {
		return s.fallBack(err)
	}
	committed := make(map[uint32]bool, len(ids))
	for _, id := range ids {
		if status := statuses[id]; status != "committed" && status != "aborted" {
			return s.fallBack(fmt.Errorf("the server reports the status %q for subtransaction %d", status, id))
		}
		committed[uint32(id)] = statuses[id] == "committed"
	}
	s.decoder.Decide(committed)
	return nil
}
