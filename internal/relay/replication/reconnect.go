package replication

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
)

// endWalsender terminates the walsender of the previous connection. If the network dropped that connection silently,
// the walsender would hold the slot until wal_sender_timeout. endWalsender returns an error if the walsender keeps the
// slot. Otherwise the stream would mistake that walsender for another relay, and stand by.
func (s *Stream) endWalsender(ctx context.Context, conn *pgconn.PgConn) error {
	if s.walsender == 0 {
		return nil
	}
	statement := fmt.Sprintf(`SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots
		WHERE slot_name = %s AND active_pid = %d`,
		catalog.Literal(s.options.Slot), s.walsender)
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	// If this fails, the server refuses to start replication because the slot is in use.
	for deadline, isFirst := time.Now().Add(2*time.Second), true; time.Now().Before(deadline); isFirst = false {
		results, err := conn.Exec(ctx, statement).ReadAll()
		if err != nil || len(results) == 1 && len(results[0].Rows) == 0 {
			return nil
		}
		if isFirst { // A lost connection has had its warning, and a change of protocol needs none.
			s.options.Log.Info().Str("slot", s.options.Slot).Msg("terminating the walsender of the previous connection")
		}
		_ = backoff.Sleep(ctx, 20*time.Millisecond) // The statement fails if ctx has ended.
	}
	return fmt.Errorf("walsender %d of the lost connection doesn't terminate, and holds the slot", s.walsender)
}
