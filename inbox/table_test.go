package inbox

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// pooledDatabase acts like a pool behind a pooler, where each query has a transaction. It counts the transactions.
type pooledDatabase struct {
	*postgres.Pool
	transactions int
}

func (d *pooledDatabase) Pooled() bool { return true }

func (d *pooledDatabase) Begin(ctx context.Context) (pgx.Tx, error) {
	d.transactions++
	return d.Pool.Begin(ctx)
}

func (d *pooledDatabase) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	d.transactions++
	return d.Pool.Query(ctx, sql, args...)
}

func TestLookAndClaimShareOneTransactionBehindAPooler(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.Exec(t, `CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'refused'; END $$`)
	const (
		insert = `INSERT INTO webhook_inbox (id, partner_name, partner_event_id, payload, status)
			VALUES (gen_random_uuid(), 'hub', gen_random_uuid(), '{}', 'PENDING')`
		refuse = `CREATE CONSTRAINT TRIGGER refuse AFTER UPDATE ON webhook_inbox %s FOR EACH ROW EXECUTE FUNCTION refuse()`
		accept = `DROP TRIGGER refuse ON webhook_inbox; `
	)
	db := &pooledDatabase{Pool: w.Pool(t)}
	s := w.processorOn(t, db).newScheduler()
	for _, step := range []struct {
		name, before, failure string
		claims                int
	}{
		{name: "no event", before: `SELECT`},
		{name: "an event", before: insert, claims: 1},
		{name: "the look fails", before: `ALTER TABLE webhook_inbox RENAME TO away`, failure: "does not exist"},
		{
			name: "the claim fails", failure: "refused",
			before: `ALTER TABLE away RENAME TO webhook_inbox; ` + insert + `; ` + fmt.Sprintf(refuse, ""),
		},
		{name: "the commit fails", before: accept + fmt.Sprintf(refuse, "INITIALLY DEFERRED"), failure: "refused"},
		{name: "all works again", before: accept, claims: 1},
	} {
		w.Exec(t, step.before)
		db.transactions = 0
		s.NoteChange()
		claims, err := s.claim(t.Context())
		if len(claims) != step.claims || !strings.Contains(fmt.Sprint(err), cmp.Or(step.failure, "<nil>")) {
			t.Errorf("%s: %d claims, error %v", step.name, len(claims), err)
		}
		open := database.One[int](t, w.Database, `SELECT count(*) FROM pg_stat_activity
			WHERE datname = current_database() AND state LIKE 'idle in transaction%'`)
		if db.transactions != 1 || open != 0 {
			t.Fatalf("%s: %d transactions, of which %d are open", step.name, db.transactions, open)
		}
	}
}
