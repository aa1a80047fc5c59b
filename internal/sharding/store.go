package sharding

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Store reads and writes the layout of the shards (layout.go, reshard.go) and the processes that have them.
type Store struct {
	db                           postgres.Executor
	slot                         string // without the number of a shard
	configured                   int    // shards
	layout, processes, slotState string // quoted names of tables
}

// NewStore returns the store of a schema. slot is the name of the slots without a number, and configured their number
// at the first start.
func NewStore(db postgres.Executor, schema, slot string, configured int) *Store {
	table := func(name string) string { return pgx.Identifier{schema, name}.Sanitize() }
	return &Store{db, slot, max(1, configured), table("shards"), table("shard_holders"), table("slot_state")}
}

// ProcessTimeout is how long a process may send no heartbeat before others take its shards.
const ProcessTimeout = 10 * time.Second

// Heartbeat saves which shards a process has. It returns all processes that are running, in the same order for each.
func (s *Store) Heartbeat(ctx context.Context, self Process) ([]Process, error) {
	processes, err := postgres.Select(ctx, s.db, "save the heartbeat", pgx.RowToStructByPos[Process], `WITH own AS (
			INSERT INTO `+s.processes+` (id, shards, seen_at) VALUES (@id, @shards, now())
			ON CONFLICT (id) DO UPDATE SET shards = excluded.shards, seen_at = excluded.seen_at),
		expired AS (DELETE FROM `+s.processes+` WHERE id <> @id
			AND seen_at < now() - make_interval(secs => 10 * @timeout::float8))
		SELECT id, shards FROM `+s.processes+` WHERE id <> @id AND seen_at > now() - make_interval(secs => @timeout::float8)`,
		pgx.NamedArgs{"id": self.ID, "shards": append([]int{}, self.Shards...), "timeout": ProcessTimeout.Seconds()})
	if err != nil {
		return nil, err
	}
	processes = append(processes, self)
	slices.SortFunc(processes, func(a, b Process) int { return strings.Compare(a.ID, b.ID) })
	return processes, nil
}

// Unregister removes a process that ends, so that others needn't wait for the timeout.
func (s *Store) Unregister(ctx context.Context, id string) error {
	return postgres.Exec(ctx, s.db, "unregister the process", `DELETE FROM `+s.processes+` WHERE id = $1`, id)
}

// AnyRunning reports whether any process has sent a heartbeat lately.
func (s *Store) AnyRunning(ctx context.Context) (bool, error) {
	query := `SELECT EXISTS (SELECT FROM ` + s.processes + ` WHERE seen_at > now() - make_interval(secs => $1))`
	return postgres.Get[bool](ctx, s.db, "look for running processes", query, ProcessTimeout.Seconds())
}

// Slots returns the slots that need a relay. That includes a lost one, because the relay recreates it. After a cutover
// it excludes those that have confirmed up to there.
func (s *Store) Slots(ctx context.Context, shards int, cutover string) ([]Slot, error) {
	return postgres.Select(ctx, s.db, "look up the slots of the shards", pgx.RowToStructByPos[Slot],
		`SELECT u.n - 1, coalesce(r.active, false)
		FROM unnest(@slots::text[]) WITH ORDINALITY u (name, n) LEFT JOIN pg_replication_slots r ON r.slot_name = u.name
		WHERE @cutover = '' OR r.slot_name IS NULL OR r.confirmed_flush_lsn < nullif(@cutover, '')::pg_lsn
			OR EXISTS (SELECT FROM `+s.slotState+` b WHERE b.slot_name = u.name
				AND (making OR backlog_rows > 0 AND finished_at IS NULL))
		ORDER BY n`, pgx.NamedArgs{"slots": Names(s.slot, shards), "cutover": cutover})
}

// TerminateStream disconnects a frozen process from a slot.
func (s *Store) TerminateStream(ctx context.Context, slot string) error {
	return postgres.Exec(ctx, s.db, "end the stream of slot "+slot,
		`SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = $1 AND active`, slot)
}
