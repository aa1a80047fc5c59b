package replication

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/cdc-relay/cdc-relay/decoder"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
)

// ErrSlotLost means that the slot no longer exists, or that the server has removed the WAL that it needs.
var ErrSlotLost = errors.New("replication slot lost")

// errSlotGone is the ErrSlotLost of a slot that the server lacks, or has invalidated.
var errSlotGone = fmt.Errorf("%w", ErrSlotLost)

// errUnpublished means that the publication did not exist at the slot's position.
var errUnpublished = errors.New("the server omitted rows: the publication did not exist at this point of the WAL")

// Functions of the server that report a missing publication. Other functions send the same SQLSTATE for other reasons,
// and messages are translated, so only the routine distinguishes them.
const (
	// Until version 17 a missing publication is an error, with 42704, that ends the stream.
	routinePublicationID = "get_publication_oid"
	// From version 18 on, a missing publication is a warning, with 55000, and the stream goes on without the rows. Version
	// 17 and later send the same code while a standby of synchronized_standby_slots is away (StandbySlotsHaveCaughtup).
	routineLoadPublications = "LoadPublications"
)

// handleEnd logs why a connection has ended, and prepares the next one. It returns an error only for a lost slot that
// must not be recreated: any other cause may be repaired while the process keeps running.
func (s *Stream) handleEnd(ctx context.Context, err error) error {
	if isUndecodable(err) && !errors.Is(err, errUnpublished) {
		// If the table lacks a column even now, the config doesn't fit it, and a new slot would not help.
		if unreadable := s.options.Relay.Readable(ctx); unreadable != nil {
			s.logLost(unreadable)
			return nil
		}
	}
	wasGone := s.wasGone
	s.wasGone = errors.Is(err, errSlotGone)
	switch {
	case s.wasGone && !wasGone && !s.options.RecreateSlot:
		s.logLost(err) // The next connection sees whether an operator is replacing the slot.
	case s.lacksWAL(err) && !s.options.RecreateSlot:
		return fmt.Errorf("%w: %w", ErrSlotLost, err) // The loss isn't saved, so an operator can still restore the file.
	case isUndecodable(err), s.lacksWAL(err):
		s.markUndecodable(ctx, err)
	case errors.Is(err, ErrSlotLost):
		return s.recreateSlot(ctx, err)
	case postgres.Code(err) == pgerrcode.ObjectInUse:
		s.options.Term.Doubt()
		s.standBy()
		s.options.Log.Info().Str("slot", s.options.Slot).Msg("another relay streams the slot; standing by")
	default:
		s.logLost(err)
	}
	return nil
}

func (s *Stream) logLost(err error) {
	s.update(func(st *Status) { st.State, st.Reason = Connecting, hint.Text(err) })
	s.losses.Failed(s.options.Log.Error(), "read slot "+s.options.Slot).Err(err).Str("slot", s.options.Slot).
		Msg("replication connection lost; connecting again")
}

// isUndecodable reports whether the WAL at the slot's position lacks the publication or a column of the config, or has
// a value whose text exceeds 1 GB. A few kB of numbers in jsonb can be such a value.
func isUndecodable(err error) bool {
	return errors.Is(err, errUnpublished) || errors.As(err, new(*decoder.MissingColumnError)) ||
		postgres.Code(err) == pgerrcode.ProgramLimitExceeded
}

// lacksWAL reports whether a WAL file of the slot is gone for good. The server calls such a slot reserved if another
// program has removed the file. It can also miss a file for a moment, for example during a promotion.
func (s *Stream) lacksWAL(err error) bool {
	const patience = 15 * time.Second
	refusal, is := errors.AsType[*pgconn.PgError](err)
	return is && refusal.Code == pgerrcode.UndefinedFile && refusal.Routine == "WalSndSegmentOpen" &&
		s.stuck.Times >= stuckAfter && time.Since(s.stuck.since) > tempo.Scale(patience)
}

// markUndecodable saves that the slot can't be decoded, once the earlier events are settled.
func (s *Stream) markUndecodable(ctx context.Context, err error) {
	s.update(func(st *Status) { st.State, st.Reason = Connecting, hint.Text(err) })
	if s.startOver(ctx) {
		err = errors.Join(err, s.options.Relay.SaveUndecodable(ctx))
	}
	s.options.Log.Error().Err(err).Str("slot", s.options.Slot).Msg("the slot can't be decoded at its position")
}

// checkSlot adds ErrSlotLost to a refusal of START_REPLICATION if the slot no longer exists or was invalidated. The
// SQLSTATE alone doesn't say so: 55000 also refuses a healthy slot, for example one of another database, or one that a
// standby still synchronizes. A standby doesn't know which slots the primary has.
func (c *connection) checkSlot(ctx context.Context, refused error) error {
	code := postgres.Code(refused)
	if code != pgerrcode.UndefinedObject && code != pgerrcode.ObjectNotInPrerequisiteState {
		return refused
	}
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	if c.awaitReady(ctx) != nil { // pglogrepl leaves the end of the refusal unread
		return refused
	}
	// The columns depend on the server's version, so they are read as JSON.
	results, err := c.conn.Exec(ctx, `SELECT FROM (SELECT to_jsonb(r) AS slot FROM pg_replication_slots r
		WHERE slot_name = `+catalog.Literal(c.slot)+`) s
		WHERE slot->>'wal_status' IS DISTINCT FROM 'lost' AND slot->>'invalidation_reason' IS NULL
		AND slot->>'conflicting' IS DISTINCT FROM 'true'
		UNION ALL SELECT WHERE pg_is_in_recovery()`).ReadAll()
	if err != nil || len(results) != 1 || len(results[0].Rows) > 0 {
		return refused
	}
	return fmt.Errorf("%w: %w", errSlotGone, refused)
}

// streamError is an error by which the server ended the stream.
func streamError(err *pgconn.PgError) error {
	if err.Routine == routinePublicationID {
		return fmt.Errorf("stream: %w: %w", errUnpublished, err)
	}
	return fmt.Errorf("stream: %w", err)
}

// notice handles a notice of the server. Warnings are logged, since they say why the server sends nothing; the server
// repeats them about once a second.
func (c *connection) notice(m *pgproto3.NoticeResponse) error {
	if m.Routine == routineLoadPublications {
		return fmt.Errorf("%w: %s", errUnpublished, m.Message)
	}
	if m.SeverityUnlocalized == "WARNING" && m.Message != c.warning {
		c.warning = m.Message
		c.log.Warn().Str("slot", c.slot).Str("detail", m.Detail).Str("hint", m.Hint).Msg("the server warns: " + m.Message)
	}
	return nil
}
