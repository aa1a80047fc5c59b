package inbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/inboxkey"
	"github.com/cdc-relay/cdc-relay/internal/store/listing"
)

// Entity is the state of an entity in a machine, as operators see it.
type Entity struct {
	Machine string `json:"machine"`
	Key     string `json:"entity_key"`
	// Tenant is empty if the entity is shared, has no tenant, or has its tenant in Key, as in acme/17.
	Tenant    string     `json:"tenant,omitempty"`
	State     string     `json:"state"`
	UpdatedAt *time.Time `json:"updated_at,omitempty"` // nil while the entity has the machine's initial state
	// Provisional means that the key has a state that was stored without a tenant. The next event of a tenant, or
	// SetState, finds out whose it is. Until then, State may be outdated.
	Provisional bool `json:"provisional,omitempty"`
	Pending     int  `json:"pending"`
	Deferred    int  `json:"deferred"`
	Quarantined int  `json:"quarantined"`
}

// stateTables returns the tables of the states, for the partners of WithPartners.
func (m *Manager) stateTables() stateTables { return newStateTables(m.db, m.tables, m.owners) }

// selectEntities finds the entities of a machine with some keys: those with a state, and those with unfinished events.
// A common state that is only the copy of a tenant's stands for no entity.
const selectEntities = `WITH events AS (
		SELECT i.entity_key, %[4]s AS tenant, i.status FROM %[3]s i
		WHERE i.entity_key = ANY (@keys::text[]) AND (` + isOpenIndexed + ` OR i.status = 'QUARANTINED')
			AND (coalesce(cardinality(@partners::text[]), 0) = 0 OR i.partner_name = ANY (@partners::text[]))),
	common AS (SELECT s.*, NOT %[5]s AS is_unassigned FROM %[1]s s
		WHERE s.machine = @machine AND s.entity_key = ANY (@keys::text[])),
	own AS (SELECT * FROM %[2]s WHERE machine = @machine AND entity_key = ANY (@keys::text[]) AND NOT @shared::boolean),
	found AS (SELECT entity_key, tenant FROM events UNION SELECT entity_key, tenant FROM own
		UNION SELECT entity_key, '' FROM common WHERE is_unassigned OR @shared::boolean
		UNION SELECT entity_key, @tenant::text FROM (SELECT entity_key FROM own WHERE tenant = ''
			UNION SELECT entity_key FROM common WHERE is_unassigned) for_all WHERE entity_key = ANY (@owned::text[]))
	SELECT f.entity_key, f.tenant,
		coalesce(CASE f.tenant WHEN '' THEN c.state ELSE coalesce(o.state, fallback.state) END, @initial::text),
		CASE f.tenant WHEN '' THEN c.updated_at ELSE coalesce(o.updated_at, fallback.updated_at) END,
		f.tenant <> '' AND c.is_unassigned IS TRUE, n.*
	FROM found f LEFT JOIN common c USING (entity_key) LEFT JOIN own o USING (entity_key, tenant)
		LEFT JOIN own fallback ON fallback.entity_key = f.entity_key AND fallback.tenant = '',
		LATERAL (SELECT count(*) FILTER (WHERE status = 'PENDING'), count(*) FILTER (WHERE status = 'DEFERRED'),
			count(*) FILTER (WHERE status = 'QUARANTINED')
			FROM events e WHERE e.entity_key = f.entity_key AND e.tenant = f.tenant) n
	WHERE @tenant::text IN ('', f.tenant) OR f.entity_key = ANY (@prefixed::text[])
	ORDER BY 1, 2 LIMIT %[6]d`

// MaxEntities is how many entities of one machine Entities returns.
const MaxEntities = 100

// Entities returns the entities of a machine that have a key. With a tenant, it returns only that tenant's.
// The manager must come from WithPartners.
func (m *Manager) Entities(ctx context.Context, machine Machine, key, tenant string) ([]Entity, error) {
	keys, tenant := inboxkey.EntityKey.Forms(key), inboxkey.Tenant.Stored(tenant)
	var owned, prefixed []string
	for _, e := range m.PossibleEntities(machine, key, tenant) {
		if e.Tenant != "" {
			owned = append(owned, e.Key)
		} else if tenant != "" {
			prefixed = append(prefixed, e.Key)
		}
	}
	partners, t := m.partnersOf(machine), m.stateTables()
	isShared := len(partners) > 0 && !slices.ContainsFunc(partners, func(p Partner) bool {
		return !p.sharesEntities() || p.hasChosenIDs()
	})
	fields := func(e *Entity) []any {
		e.Machine = machine.Name
		return []any{&e.Key, &e.Tenant, &e.State, &e.UpdatedAt, &e.Provisional, &e.Pending, &e.Deferred, &e.Quarantined}
	}
	return listing.Rows(ctx, m.db, "read the entities of machine "+machine.Name, fields,
		fmt.Sprintf(selectEntities, t.common, t.ofTenants, m.table, m.owners.of("i"), t.isAssigned(), MaxEntities),
		pgx.NamedArgs{
			"machine": machine.Name, "partners": machine.Partners, "initial": machine.Initial, "shared": isShared,
			"keys": append(keys, prefixed...), "tenant": tenant, "owned": owned, "prefixed": prefixed,
		})
}

func (m *Manager) partnersOf(machine Machine) (partners []Partner) {
	for _, p := range m.partners {
		if len(machine.Partners) == 0 || slices.Contains(machine.Partners, p.Name) {
			partners = append(partners, p.WithPreset())
		}
	}
	return partners
}

// PossibleEntities returns the entities that an event with a key and a tenant would have, in their initial state: one
// for each way in which the machine's partners store tenants. It returns none for a tenant if they share entities.
func (m *Manager) PossibleEntities(machine Machine, key, tenant string) (all []Entity) {
	add := func(key, owner string) {
		e := Entity{Machine: machine.Name, Key: inboxkey.EntityKey.Stored(key), Tenant: owner, State: machine.Initial}
		if !slices.Contains(all, e) {
			all = append(all, e)
		}
	}
	if tenant == "" {
		add(key, "")
		return all
	}
	for _, p := range m.partnersOf(machine) {
		if p.TenantSecrets != nil {
			add(inboxkey.OfTenant(tenant, key), "")
		} else if p.SeparatesEntities() {
			add(key, inboxkey.Tenant.Stored(tenant))
		}
	}
	return all
}

// StateChange is the result of SetState.
type StateChange struct {
	Before string `json:"previous_state"`
	Woken  int    `json:"woken"` // deferred events that are pending now
}

// SetState replaces the state of an entity, and makes its deferred events pending, so that the machine judges them
// again. It returns ErrBusy if a handler's transaction holds the entity for long.
func (m *Manager) SetState(ctx context.Context, machine Machine, e Entity, state string) (done StateChange, err error) {
	if !slices.Contains(machine.States, state) {
		return done, fmt.Errorf("machine %s has no state %q", machine.Name, state)
	}
	t, c := m.stateTables(), claim{EntityKey: e.Key, owner: e.Tenant, machine: &machine}
	set := func(tx pgx.Tx) (err error) {
		if err := lockEntity(ctx, tx, c); err != nil {
			return err
		}
		done.Before, err = t.read(ctx, tx, c)
		if err != nil {
			return err
		}
		if err := t.write(ctx, tx, c, state, time.Now()); err != nil {
			return err
		}
		// A locked event has a worker, which waits for the entity's lock and then reads the new state.
		woken, err := tx.Exec(ctx, `UPDATE `+m.table+` SET status = 'PENDING', next_attempt_at = NULL
			WHERE id = ANY (ARRAY(SELECT e.id FROM `+m.table+` e WHERE e.entity_key = @entity AND e.status = 'DEFERRED'
				AND `+m.owners.of("e")+` = @owner::text FOR UPDATE SKIP LOCKED))`, c.args())
		done.Woken = int(woken.RowsAffected())
		return err
	}
	err = withShortWaits(ctx, m.db, set)
	// The write would replace a common state that may be another tenant's only one.
	for errors.Is(err, errUnassigned) {
		err = t.assign(ctx, c)
		if err == nil {
			err = withShortWaits(ctx, m.db, set)
		}
	}
	if err == nil && done.Woken > 0 {
		m.notify(ctx)
	}
	return done, postgres.Failed("set the state of an entity", err)
}
