package inbox

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// The table entity_states has one row for each machine and key: the common state. An entity with an owner has its own
// state in tenant_states, and each change of that is also written to the common state. So a partner can begin to share
// its entities at any time.
//
// COMPAT: 0.9.0 reads and writes only the common state. The stored states without a tenant outlast that release.
//
// A common state is assigned if a row of tenant_states has a copy of it. Otherwise it was written by another
// program, by a user, or for an event without an owner, and stateTables.assign must find out whose it is.

// stateTables reads and writes the states of entities, for workers and for operators. Its methods use the machine, the
// entity key and the owner of a claim.
type stateTables struct {
	db                       Database
	inbox, common, ofTenants string // quoted
	owners                   owners
}

func newStateTables(db Database, t Tables, o owners) stateTables {
	return stateTables{db, t.Inbox.Sanitize(), t.States().Sanitize(), t.TenantStates().Sanitize(), o}
}

func (p *Processor) stateTables() stateTables {
	return newStateTables(p.o.Database, p.o.Tables, p.owners())
}

// isAssigned returns the condition that the common state s is assigned.
func (t stateTables) isAssigned() string {
	return `EXISTS (SELECT FROM ` + t.ofTenants + ` t WHERE t.machine = s.machine AND t.entity_key = s.entity_key
		AND t.common_state = s.state AND t.common_updated_at = s.updated_at)`
}

// errUnassigned means that the entity's state is unknown until stateTables.assign has run.
var errUnassigned = errors.New("the entity's state has no tenant yet")

// read returns the state of an event's entity. With errUnassigned, it returns the last state that is known.
func (t stateTables) read(ctx context.Context, tx pgx.Tx, c claim) (state string, err error) {
	m := c.machine
	const ofEntity = ` WHERE machine = $1 AND entity_key = $2`
	var isUnassigned bool
	if c.owner == "" {
		err = tx.QueryRow(ctx, `SELECT coalesce((SELECT state FROM `+t.common+ofEntity+`), $3)`,
			m.Name, c.EntityKey, m.Initial).Scan(&state)
	} else {
		err = tx.QueryRow(ctx, `SELECT coalesce(
				(SELECT state FROM `+t.ofTenants+ofEntity+` AND tenant = $4),
				(SELECT state FROM `+t.ofTenants+ofEntity+` AND tenant = ''), $3),
			EXISTS (SELECT FROM `+t.common+` s`+ofEntity+` AND NOT `+t.isAssigned()+`)`,
			m.Name, c.EntityKey, m.Initial, c.owner).Scan(&state, &isUnassigned)
	}
	if isUnassigned {
		return state, errUnassigned
	}
	return state, postgres.Failed("read the entity's state", err)
}

// replaceTenantState ends an INSERT into tenant_states.
const replaceTenantState = ` ON CONFLICT (machine, entity_key, tenant)
	DO UPDATE SET state = excluded.state, updated_at = excluded.updated_at,
		common_state = excluded.common_state, common_updated_at = excluded.common_updated_at`

const tenantStateColumns = ` AS t (machine, entity_key, tenant, state, updated_at, common_state, common_updated_at) `

// write stores the new state of an event's entity.
func (t stateTables) write(ctx context.Context, tx pgx.Tx, c claim, state string, now time.Time) error {
	statement := `INSERT INTO ` + t.common + ` (machine, entity_key, state, updated_at) VALUES ($1, $2, $3, $4)
		ON CONFLICT (machine, entity_key) DO UPDATE SET state = excluded.state, updated_at = excluded.updated_at`
	args := []any{c.machine.Name, c.EntityKey, state, now}
	if c.owner != "" {
		statement = `WITH common AS (` + statement + `) INSERT INTO ` + t.ofTenants + tenantStateColumns +
			`VALUES ($1, $2, $5, $3, clock_timestamp(), $3, $4)` + replaceTenantState
		args = append(args, c.owner)
	}
	return postgres.Exec(ctx, tx, "change the entity's state", statement, args...)
}

// assignCommonStates gives each unassigned state of a machine to the tenant whose event was applied last, or to the
// tenant "" if no such event exists. Any other tenant with an applied event gets the state that its last one leads to.
const assignCommonStates = `WITH unassigned AS MATERIALIZED (
		SELECT s.* FROM %[1]s s WHERE s.machine = @machine AND NOT %[5]s),
	last_of_tenant AS MATERIALIZED (
		SELECT DISTINCT ON (1, 2) i.entity_key, %[4]s AS tenant, step.state, i.processed_at::timestamptz AS at, i.seq
		FROM %[3]s i JOIN unnest(@events::text[], @states::text[]) WITH ORDINALITY AS step (event, state, n)
			ON step.event = i.event_type OR starts_with(step.event, i.event_type || ':')
				AND step.event = i.event_type || ':' || (i.payload ->> 'action')
		WHERE i.outcome = 'APPLIED' AND i.processed_at IS NOT NULL AND i.entity_key IN (SELECT entity_key FROM unassigned)
			AND (coalesce(cardinality(@partners::text[]), 0) = 0 OR i.partner_name = ANY (@partners::text[]))
		ORDER BY 1, 2, i.processed_at DESC, i.seq DESC, length(step.event) DESC, step.n),
	ranked AS (
		SELECT s.*, coalesce(e.tenant, '') AS tenant, e.state AS own_state, e.at,
			row_number() OVER (PARTITION BY s.entity_key ORDER BY e.at DESC, e.seq DESC) = 1 AS is_last
		FROM unassigned s LEFT JOIN last_of_tenant e USING (entity_key))
	INSERT INTO %[2]s` + tenantStateColumns + `
	SELECT machine, entity_key, tenant, state, coalesce(at, updated_at), state, updated_at FROM ranked WHERE is_last
	UNION ALL
	SELECT machine, entity_key, tenant, own_state, at, NULL, NULL FROM ranked WHERE NOT is_last AND tenant <> ''` +
	replaceTenantState + `
	WHERE excluded.common_state IS NOT NULL OR t.updated_at < excluded.updated_at`

// assign assigns all common states of a machine. No index has the processed events of an entity, so this reads
// the whole inbox, once for all entities.
func (t stateTables) assign(ctx context.Context, c claim) error {
	m := c.machine
	var events, states []string
	for _, step := range m.Transitions {
		events, states = append(events, step.Event), append(states, step.To)
	}
	statement := fmt.Sprintf(assignCommonStates, t.common, t.ofTenants, t.inbox, t.owners.of("i"), t.isAssigned())
	err := pgx.BeginFunc(ctx, t.db, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `SET LOCAL statement_timeout = 0; SET LOCAL lock_timeout = 0`); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, `SELECT pg_advisory_xact_lock(hashtextextended($1, 0))`, "cdc-relay states "+m.Name)
		if err == nil {
			_, err = t.read(ctx, tx, c)
		}
		if !errors.Is(err, errUnassigned) { // Another worker may have done the work meanwhile.
			return err
		}
		_, err = tx.Exec(ctx, statement,
			pgx.NamedArgs{"machine": m.Name, "partners": m.Partners, "events": events, "states": states})
		return err
	})
	return postgres.Failed("assign the states of machine "+m.Name+" to tenants", err)
}

// CheckStates returns an error if the role can't read the states of tenants' entities, which machines need.
func CheckStates(ctx context.Context, db Database, t Tables) error {
	table := t.TenantStates().Sanitize()
	return postgres.Exec(ctx, db, "read "+table, `SELECT FROM `+table+` LIMIT 0`)
}
