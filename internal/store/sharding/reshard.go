package sharding

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// SaveFirst saves the number of shards that the outbox starts with.
func (s *Store) SaveFirst(ctx context.Context, shards int) error {
	return s.change(ctx, "save the number of shards", `INSERT INTO {schema}.shards AS l (number) VALUES ($1)
		ON CONFLICT (one) DO UPDATE SET number = l.number RETURNING 1`, shards)
}

// SaveFirstSQL is SaveFirst for a script. Its verbs are the quoted schema, the number and a condition.
const SaveFirstSQL = "INSERT INTO %s.shards (number) SELECT %d WHERE %s ON CONFLICT DO NOTHING;\n\n"

// StartReshard saves that the number of shards is going to change. Nothing else changes yet.
func (s *Store) StartReshard(ctx context.Context, from, to int) error {
	return s.change(ctx, "start the reshard", `INSERT INTO {schema}.shards (number, becoming) VALUES ($1, $2)
		ON CONFLICT (one) DO UPDATE SET becoming = excluded.becoming RETURNING 1`, from, to)
}

// StopRelays stops every relay for a while. The caller has to repeat the call until the cutover. Otherwise the relays
// continue, because the reshard may have been interrupted.
func (s *Store) StopRelays(ctx context.Context) error {
	const pause = 20 * time.Second
	return s.change(ctx, "stop the relays", `UPDATE {schema}.shards SET stops_until = now() + make_interval(secs => $1)
		WHERE becoming IS NOT NULL RETURNING 1`, pause.Seconds())
}

// CutOverSQL saves and returns the position of the cutover. It returns no row if the relays may soon continue.
const CutOverSQL = `UPDATE {schema}.shards SET cut_lsn = pg_current_wal_insert_lsn()
	WHERE stops_until > clock_timestamp() + interval '5 seconds' RETURNING cut_lsn::text`

// CancelReshard cancels a reshard before its cutover.
func (s *Store) CancelReshard(ctx context.Context) error {
	return s.change(ctx, "cancel the reshard", `UPDATE {schema}.shards SET becoming = NULL, stops_until = NULL
		WHERE cut_lsn IS NULL RETURNING 1`)
}

// FinishReshard activates the new shards.
func (s *Store) FinishReshard(ctx context.Context, l Layout) error {
	return s.change(ctx, "finish the reshard", `UPDATE {schema}.shards SET number = becoming,
			becoming = NULL, stops_until = NULL, cut_lsn = NULL, last_cut_lsn = cut_lsn, last_cut_at = now(),
			last_cut_system = (SELECT system_identifier FROM pg_control_system())
		WHERE becoming = $1 AND cut_lsn = $2::text::pg_lsn RETURNING 1`, l.NextShards, l.Cutover.String())
}

// LastCutover returns the position from which a slot carries its current shard; 0 if it always has. Postgres saves a
// slot's position only now and then, so a crash or a failover can move it back before the cutover.
//
// The position is ignored for a later slot and on another system: after a restore it could hide new events.
func (s *Store) LastCutover(ctx context.Context, slot string) (outbox.LSN, error) {
	query := s.sql(`SELECT coalesce(max(l.last_cut_lsn), '0/0')::text
		FROM {schema}.shards l, {schema}.slot_state t, pg_control_system() c
		WHERE t.slot_name = $1 AND t.made_at <= l.last_cut_at AND c.system_identifier = l.last_cut_system`)
	return postgres.Get[outbox.LSN](ctx, s.db, "read the cutover of the last reshard", query, slot)
}

// change runs a statement, and returns an error if the statement changes nothing.
func (s *Store) change(ctx context.Context, operation, sql string, args ...any) error {
	_, err := postgres.Get[int](ctx, s.db, operation, s.sql(sql), args...)
	return err
}

// ObsoleteShards returns the shards of earlier layouts that are not removed yet.
func (s *Store) ObsoleteShards(ctx context.Context, shards int) ([]Shard, error) {
	if exists, err := s.hasTables(ctx); err != nil || !exists {
		return nil, err
	}
	names, err := postgres.Select(ctx, s.db, "look for old shards", pgx.RowTo[string], s.sql(`SELECT t.slot_name::text
		FROM {schema}.slot_state t
		WHERE EXISTS (SELECT FROM {schema}.shards WHERE becoming IS NULL) AND NOT t.slot_name = ANY ($1)`),
		Names(s.slot, shards))
	return s.shardsOf(names), err
}

// KnownShards returns all shards that may have a slot or a publication: the current shards, those of a reshard under
// way, and obsolete shards. A shard may occur twice.
func (s *Store) KnownShards(ctx context.Context) ([]Shard, error) {
	l, err := s.Layout(ctx)
	if err != nil {
		return nil, err
	}
	known := All(l.Shards)
	if l.NextShards != 0 {
		known = append(known, All(l.NextShards)...)
	}
	if exists, err := s.hasTables(ctx); err != nil || !exists {
		return known, err
	}
	names, err := postgres.Select(ctx, s.db, "look for old shards", pgx.RowTo[string],
		s.sql(`SELECT slot_name::text FROM {schema}.slot_state`))
	return append(known, s.shardsOf(names)...), err
}

// shardsOf returns the shards that have slots of these names.
func (s *Store) shardsOf(names []string) (shards []Shard) {
	for _, name := range names {
		if name == s.slot {
			shards = append(shards, Shard{Of: 1})
		}
		digits, numbered := strings.CutPrefix(name, s.slot+"_")
		if n, err := strconv.Atoi(digits); numbered && err == nil {
			shards = append(shards, Shard{Number: n, Of: n + 2}) // Any number above 1 gives the same name.
		}
	}
	return shards
}

// AdvanceSlot moves a slot to a position up to which everything is settled. The slot's stream must have ended, though
// the server may need a moment to notice.
func (s *Store) AdvanceSlot(ctx context.Context, slot string, to outbox.LSN) error {
	const interval, attempts = 100 * time.Millisecond, 50
	for attempt := 0; ; attempt++ {
		var active bool
		var moved *string
		err := s.db.QueryRow(ctx, `SELECT active,
				CASE WHEN NOT active THEN pg_replication_slot_advance(slot_name, $2::text::pg_lsn)::text END
			FROM pg_replication_slots
			WHERE slot_name = $1 AND confirmed_flush_lsn < $2::text::pg_lsn`, slot, to.String()).Scan(&active, &moved)
		switch {
		case errors.Is(err, pgx.ErrNoRows) || err == nil && !active:
			return nil
		case err != nil:
			return fmt.Errorf("advance slot %s to %s: %w", slot, to, err)
		case attempt == attempts:
			return fmt.Errorf("advance slot %s to %s: it is still streamed", slot, to)
		}
		if err := backoff.Sleep(ctx, interval); err != nil {
			return fmt.Errorf("advance slot %s to %s: %w", slot, to, err)
		}
	}
}
