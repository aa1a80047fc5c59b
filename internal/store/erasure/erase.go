package erasure

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/idempotency"
	"github.com/cdc-relay/cdc-relay/internal/store/records"
	"github.com/cdc-relay/cdc-relay/internal/store/statistics"
)

// Erase erases the events of a plan in one transaction. It then waits for the streaming relays, at most for patience,
// and returns the slots of the relays that have not confirmed. The other relays neither send nor store the events any
// more.
func (s *Store) Erase(ctx context.Context, p *Plan, patience time.Duration) (unconfirmed []string, err error) {
	var ids []int64
	err = pgx.BeginFunc(ctx, s.o.Database, func(tx pgx.Tx) error {
		keys := idempotency.Store{DB: tx, Schema: s.o.Schema}
		if err := keys.EraseAnswers(ctx); err != nil {
			return err
		}
		if err := s.eraseInbound(ctx, tx, p); err != nil || !s.hasOutboxes(p) {
			return err
		}
		if err := s.eraseRows(ctx, tx, p); err != nil {
			return err
		}
		if err := s.eraseUsers(ctx, tx, p); err != nil {
			return err
		}
		// This step comes late, because relays can't park events from here to the commit.
		if err := s.eraseRecords(ctx, tx, p); err != nil {
			return err
		}
		ids, err = s.insertRules(ctx, tx, p)
		return err
	})
	if err != nil || len(ids) == 0 {
		return nil, err
	}
	unconfirmed, err = s.awaitRelays(ctx, ids, patience)
	if err == nil {
		err = pgx.BeginFunc(ctx, s.o.Database, func(tx pgx.Tx) error { return s.eraseRecords(ctx, tx, p) })
	}
	return unconfirmed, postgres.Failed("erased, but a relay may have stored a copy since; erase again", err)
}

func (s *Store) eraseRows(ctx context.Context, tx pgx.Tx, p *Plan) error {
	for _, t := range p.tables {
		ids := p.ids[t.Outbox]
		if len(ids) == 0 {
			continue
		}
		if err := t.erase(ctx, tx, p); err != nil {
			return err
		}
		if err := s.recordErased(ctx, tx, t, p); err != nil {
			return err
		}
	}
	return nil
}

// eraseRecords erases the copies in the relay's own tables.
func (s *Store) eraseRecords(ctx context.Context, tx pgx.Tx, p *Plan) error {
	args := p.listArgs()
	for _, condition := range messages.isErased(p.rule) {
		if err := records.In(tx, s.o.Schema).EraseMessages(ctx, condition, args); err != nil {
			return err
		}
	}
	for _, condition := range responses.isErased(p.rule) {
		if err := records.In(tx, s.o.Schema).EraseResponses(ctx, condition, args); err != nil {
			return err
		}
	}
	var quoted []string
	for _, condition := range letters.isErased(p.rule) {
		var found []string
		err := tx.QueryRow(ctx, s.sql(lastErrorsOf+condition), args).Scan(&found)
		if err != nil {
			return fmt.Errorf("read the errors of dead letters: %w", err)
		}
		if err := s.o.Letters.Erase(ctx, tx, condition, args); err != nil {
			return err
		}
		quoted = append(quoted, found...)
	}
	return statistics.EraseErrors(ctx, tx, s.o.Schema, quoted)
}

// lastErrorsOf finds the destinations' last errors that come from attempts of the selected dead letters. An error from
// a broker, or about a malformed response, can quote the event.
const lastErrorsOf = `SELECT array_agg(DISTINCT h.last_error) FROM {schema}.dead_letters d
	CROSS JOIN jsonb_array_elements(d.attempts) AS a JOIN {schema}.destination_health h ON h.last_error = a ->> 'error'
	WHERE `

// insertRules returns the ids of the rows that it has inserted for the plan's rule.
//
// COMPAT: 0.9.0 ignores the column tenants, and would drop other tenants' events with the same key. So a rule with
// tenants has its keys in tenant_keys, and further rows give 0.9.0 the ids of the listed events.
func (s *Store) insertRules(ctx context.Context, tx pgx.Tx, p *Plan) (ids []int64, err error) {
	insert := func(of kind, keys, tenantKeys, outboxes []string) error {
		args := p.args()
		args["kind"], args["keys"], args["tenant_keys"], args["outboxes"] = string(of), keys, tenantKeys, outboxes
		id, err := postgres.Get[int64](ctx, tx, "record the erasure", s.sql(insertRule), args)
		ids = append(ids, id)
		return err
	}
	r := p.rule
	if r.Tenants == nil {
		err = insert(r.Kind, r.Keys, nil, r.Outboxes)
		return ids, err
	}
	for name, events := range p.ids {
		if err := insert(byEvent, events, nil, []string{name}); err != nil {
			return nil, err
		}
	}
	err = insert(r.Kind, []string{}, r.Keys, r.Outboxes)
	return ids, err
}

const insertRule = `INSERT INTO {schema}.erasures (kind, keys, tenant_keys, tenants, aggregate_type, outboxes,
		system_identifier, snapshot_xmax, snapshot_xip, snapshot_at, lsn)
	SELECT @kind::text, @keys::text[], @tenant_keys::text[], @tenants::text[], nullif(@type::text, ''), @outboxes::text[],
		system_identifier::text, @xmax::bigint, @xip::bigint[], @at::timestamptz, pg_current_wal_insert_lsn()
	FROM pg_control_system() RETURNING id`

// AwaitDiscards waits, as Erase does, until the streaming relays have dropped the discarded dead letters that they had
// in memory. It returns the slots of the relays that have not confirmed. To get the confirmations, it inserts a rule
// that covers no event.
func (s *Store) AwaitDiscards(ctx context.Context, patience time.Duration) (unconfirmed []string, err error) {
	id, err := postgres.Get[int64](ctx, s.o.Database, "notify the relays of the discard", s.sql(`INSERT INTO
			{schema}.erasures (kind, keys, system_identifier, snapshot_xmax, snapshot_xip, snapshot_at, lsn)
		SELECT 'discard', '{}', system_identifier::text, pg_current_xact_id()::text::bigint, '{}', now(), '0/0'
		FROM pg_control_system() RETURNING id`))
	if err != nil {
		return nil, err
	}
	unconfirmed, err = s.awaitRelays(ctx, []int64{id}, patience)
	return unconfirmed, errors.Join(err, postgres.Exec(ctx, s.o.Database, "end the wait for the relays",
		s.sql(`DELETE FROM {schema}.erasures WHERE id = $1`), id))
}

// awaitRelays completes rules that one transaction has committed, and waits until the relays of all active slots have
// confirmed the last. A relay that connects later loads the rules before its first event.
func (s *Store) awaitRelays(
	ctx context.Context, ids []int64, patience time.Duration,
) (unconfirmed []string, err error) {
	err = postgres.Exec(ctx, s.o.Database, "record the end of the erasure",
		s.sql(`UPDATE {schema}.erasures SET ended_xid = pg_current_xact_id()::text::bigint, ended_at = now()
			WHERE id = ANY ($1)`), ids)
	for began := time.Now(); err == nil; {
		unconfirmed, err = postgres.Select(ctx, s.o.Database, "read the confirmations of the relays", pgx.RowTo[string],
			s.sql(`SELECT s.slot_name FROM {schema}.slot_state s JOIN pg_replication_slots r USING (slot_name)
				JOIN {schema}.erasures e ON e.id = $1 AND s.slot_name <> ALL (e.applied_by)
				WHERE r.active AND r.database = current_database() ORDER BY 1`), ids[len(ids)-1])
		waited := time.Since(began)
		if err != nil || len(unconfirmed) == 0 || waited >= patience {
			break
		}
		if err := backoff.Sleep(ctx, max(20*time.Millisecond, waited/20)); err != nil {
			return nil, fmt.Errorf("wait for the relays: %w", err)
		}
	}
	return unconfirmed, err
}
