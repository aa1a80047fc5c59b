package database_test

import (
	"context"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres/temppostgres"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// TestKillLeavesNoProcess: while connections are opened, none of the old server's processes is left, which would keep
// the new one from starting.
func TestKillLeavesNoProcess(t *testing.T) {
	long.Test(t)
	s, err := temppostgres.StartLocal(t.Context(), temppostgres.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := s.Stop(); err != nil {
			t.Error(err)
		}
	}()
	ctx, cancel := context.WithCancel(t.Context())
	var connecting sync.WaitGroup
	for range 12 {
		connecting.Go(func() {
			for ctx.Err() == nil {
				if conn, err := pgx.Connect(ctx, s.URL); err == nil {
					conn.Close(ctx)
				}
			}
		})
	}
	for range 5 {
		if err = database.Kill(s); err == nil {
			err = s.StartAgain(t.Context())
		}
		if err != nil {
			t.Error(err)
			break
		}
	}
	cancel()
	connecting.Wait()
}
