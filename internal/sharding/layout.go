package sharding

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Layout says how many shards the outbox has, and how that is changing.
type Layout struct {
	Shards     int
	NextShards int    // after the reshard under way; 0 if there is none
	Stopping   bool   // every relay has to stop, so that none reads past the cutover
	Cutover    string // LSN up to which the present shards apply; "" before it is chosen
}

// ErrChanged says that the outbox has other shards than those that the caller acts for.
var ErrChanged = errors.New("the outbox has other shards now")

// Layout returns the present layout. The configured number of shards is for the first start: an outbox that has a slot
// keeps its number. A role without the right to read the table gets the configured number, too, because the checks of
// package provision report the missing right.
func (s *Store) Layout(ctx context.Context) (Layout, error) {
	l, err := s.readLayout(ctx)
	const insufficientPrivilege = "42501"
	if postgres.Code(err) == insufficientPrivilege {
		return Layout{Shards: s.configured}, nil
	}
	return l, err
}

func (s *Store) readLayout(ctx context.Context) (l Layout, err error) {
	if exists, err := s.hasTables(ctx); err != nil || !exists {
		return Layout{Shards: s.configured}, err
	}
	err = s.db.QueryRow(ctx, `SELECT number, coalesce(becoming, 0), coalesce(stops_until > now(), false),
			coalesce(cut_lsn::text, '') FROM `+s.layout+`
		UNION ALL SELECT CASE WHEN EXISTS (SELECT FROM `+s.slotState+` WHERE slot_name = @slot) THEN 1
			ELSE @configured::integer END, 0, false, ''
			WHERE NOT EXISTS (SELECT FROM `+s.layout+`)`,
		pgx.NamedArgs{"slot": s.slot, "configured": s.configured}).Scan(&l.Shards, &l.NextShards, &l.Stopping, &l.Cutover)
	return l, postgres.Failed("read the shards", err)
}

// hasTables reports whether the schema has tables for shards. An older one has one slot.
func (s *Store) hasTables(ctx context.Context) (bool, error) {
	return postgres.Get[bool](ctx, s.db, "read the shards",
		`SELECT to_regclass($1) IS NOT NULL AND to_regclass($2) IS NOT NULL`, s.layout, s.slotState)
}

// Require keeps the layout as it is until tx ends, and returns ErrChanged unless allowed accepts it. A process can be
// frozen, or cut off from the server, while the outbox is resharded, so everything that it creates, drops or lists for
// a slot belongs in such a transaction.
//
// Every process locks this table before any outbox, which prevents deadlocks.
func (s *Store) Require(ctx context.Context, tx pgx.Tx, allowed func(Layout) bool) error {
	inTx := *s
	inTx.db = tx
	if exists, err := inTx.hasTables(ctx); err != nil || !exists {
		return err
	}
	if _, err := tx.Exec(ctx, `LOCK TABLE `+s.layout+` IN SHARE MODE`); err != nil {
		return fmt.Errorf("lock the shards: %w", err)
	}
	l, err := inTx.readLayout(ctx)
	if err == nil && !allowed(l) {
		return ErrChanged
	}
	return err
}

// UsesSlot reports whether a slot belongs to the layout, or to the one that a reshard is changing to.
func (s *Store) UsesSlot(l Layout, slot string) bool {
	uses := func(shards int) bool { return slices.Contains(Names(s.slot, shards), slot) }
	return uses(l.Shards) || l.NextShards != 0 && uses(l.NextShards)
}
