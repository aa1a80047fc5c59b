package install_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/app/install"
	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/postgres/waits"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// awaitWait returns the first wait that contains a text.
func (s *site) awaitWait(t *testing.T, text string) (found waits.Wait) {
	t.Helper()
	server, err := wiring.Replication(&s.cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	stop := waits.Watch(ctx, server, 200*time.Millisecond, func(w waits.Wait) {
		if t.Log(w); strings.Contains(w.Text, text) {
			found = w
			cancel()
		}
	})
	<-ctx.Done()
	stop()
	if found.Text == "" {
		t.Fatalf("no wait for %q was reported", text)
	}
	return found
}

// initInBackground returns a function that waits for the success of init.
func (s *site) initInBackground(t *testing.T) (wait func()) {
	done := make(chan error, 1)
	go func() {
		_, err := install.Init(t.Context(), s.cfg, "", nil)
		done <- err
	}()
	return func() {
		t.Helper()
		if err := <-done; err != nil {
			t.Fatalf("init: %v", err)
		}
	}
}

// Open transactions delay every new slot of their server, so the subtests have one of their own, and run in turn.
func TestInitBesideOpenTransactions(t *testing.T) {
	long.Test(t)
	t.Parallel()
	other := database.OnOwnServer(t, map[string]string{"max_prepared_transactions": "2"})

	t.Run("prepared in another database", func(t *testing.T) {
		s := newSite(t, database.On(t, other.URL), "")
		other.Exec(t, `BEGIN; SELECT pg_current_xact_id(); PREPARE TRANSACTION 'order 17'`)
		wait := s.initInBackground(t)
		w := s.awaitWait(t, `the new replication slot waits for prepared transaction "order 17"`)
		if !strings.Contains(w.Text, "database "+other.Name+", open for") {
			t.Errorf("database or age is missing in %q", w.Text)
		}
		other.Exec(t, w.Hint[strings.Index(w.Hint, "ROLLBACK"):])
		wait()
	})

	t.Run("lock on the outbox", func(t *testing.T) {
		s := newSite(t, database.On(t, other.URL), "")
		s.init(t)
		s.Exec(t, `BEGIN; LOCK outbox_events`)
		wait := s.initInBackground(t)
		w := s.awaitWait(t, "the lock on outbox_events waits for")
		writers, err := waits.Writers(t.Context(), s.Connect(t).PgConn(), []catalog.Name{s.cfg.OutboxName()})
		if err != nil || len(writers) != 1 || writers[0].PID != int(s.Conn.PgConn().PID()) || writers[0].Hint() != w.Hint {
			t.Errorf("the writers are %v, %v; the hint is %q", writers, err, w.Hint)
		}
		s.Exec(t, `ROLLBACK`)
		wait()
	})

	t.Run("after a process was killed while it created the slot", func(t *testing.T) {
		s := newSite(t, database.On(t, other.URL), "")
		s.init(t)
		s.Exec(t, `SELECT pg_drop_replication_slot($1)`, s.Name)
		s.Exec(t, `UPDATE cdc_relay.slot_state SET making = true`)
		s.insert(t, "1")
		other.Exec(t, `BEGIN; SELECT pg_current_xact_id()`)
		// The session that the process leaves behind.
		pool, ended := s.Pool(t), make(chan error, 1)
		go func() {
			_, err := pool.Exec(t.Context(),
				`SELECT pg_create_logical_replication_slot($1, 'pgoutput')`, s.Name)
			ended <- err
		}()
		s.awaitWait(t, "a statement waits for transaction")
		wait := s.initInBackground(t)
		if err := <-ended; err == nil {
			t.Error("init has not ended the session")
		}
		s.awaitWait(t, "the new replication slot waits for transaction")
		other.Exec(t, `ROLLBACK`)
		wait()
		s.delivers(t, "1")
	})
}
