package retention_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/store/retention"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

// expire inserts expired rows with the types 1 to n. It returns a Cleaner for them, and its log.
func expire(t *testing.T, i *installed.Installed, n int) (*retention.Cleaner, *strings.Builder) {
	t.Helper()
	i.Exec(t, `INSERT INTO outbox_events (id, event_type, payload, processed_at)
		SELECT gen_random_uuid(), n, '{}', now() - interval '2 days' FROM generate_series(1, $1::int) n`, n)
	o, log := options(i), &strings.Builder{}
	o.Outboxes[0].Retention, o.Log = time.Hour, zerolog.New(log)
	return retention.New(o), log
}

func TestProtectedRowDoesNotStopRetention(t *testing.T) {
	t.Parallel()
	const (
		row     = `SELECT id FROM outbox_events WHERE event_type = '7'`
		key     = `CREATE TABLE uses (id uuid REFERENCES outbox_events %s); INSERT INTO uses ` + row
		trigger = `CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN %s; END'; CREATE TRIGGER keep
			BEFORE DELETE ON outbox_events FOR EACH ROW WHEN (OLD.event_type = '7') EXECUTE FUNCTION keep()`
	)
	for name, protect := range map[string]string{
		"foreign key":          fmt.Sprintf(key, ""),
		"deferred foreign key": fmt.Sprintf(key, "INITIALLY DEFERRED"),
		"trigger that raises":  fmt.Sprintf(trigger, "RAISE insufficient_privilege"),
		"trigger that skips":   fmt.Sprintf(trigger, "RETURN NULL"),
		"lock":                 `BEGIN; ` + row + ` FOR UPDATE`,
	} {
		t.Run(name, func(t *testing.T) {
			i := installed.New(t)
			cleaner, log := expire(t, i, 20)
			i.Exec(t, protect)
			if err := cleaner.Trim(t.Context()); err != nil {
				t.Error(err)
			}
			i.Exec(t, `ROLLBACK`)
			left := database.One[[]string](t, i.Database, `SELECT array_agg(id::text) FROM outbox_events`)
			if len(left) != 1 || !strings.Contains(log.String(), left[0]) {
				t.Errorf("rows %v are left, and the log has %s", left, log)
			}
		})
	}
}

func TestNextRunContinuesBehindManyProtectedRows(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	cleaner, _ := expire(t, i, 300)
	leaves := func(want int) {
		t.Helper()
		if err := retention.DeleteSettled(cleaner, t.Context()); err != nil {
			t.Fatal(err)
		}
		if n := database.One[int](t, i.Database, `SELECT count(*) FROM outbox_events`); n != want {
			t.Errorf("%d rows are left, want %d", n, want)
		}
	}
	i.Exec(t, `CREATE TABLE uses (id uuid REFERENCES outbox_events);
		INSERT INTO uses SELECT id FROM outbox_events WHERE event_type::int <= 210`)
	leaves(300)
	leaves(210)
	i.Exec(t, `DELETE FROM uses`)
	leaves(0)
}

// Otherwise each run would have more to delete than the last one, and pause for longer.
func TestDeletingDoesNotPostponeTheNextRun(t *testing.T) {
	t.Parallel()
	const deleting = 500 * time.Millisecond
	i := installed.New(t)
	cleaner, _ := expire(t, i, 1)
	i.Exec(t, fmt.Sprintf(`CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql
			AS 'BEGIN PERFORM pg_sleep(%g); RETURN NULL; END';
		CREATE TRIGGER slow AFTER DELETE ON outbox_events EXECUTE FUNCTION slow()`, deleting.Seconds()))
	began := time.Now()
	if err := cleaner.Trim(t.Context()); err != nil {
		t.Fatal(err)
	}
	if pause, limit := time.Until(cleaner.NextOutboxScan()), 99*(time.Since(began)-deleting); pause > limit {
		t.Errorf("the next run is due in %s, want at most %s", pause, limit)
	}
}
