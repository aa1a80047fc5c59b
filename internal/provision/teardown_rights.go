package provision

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// CheckTeardown returns an error unless this role may drop all leftovers. A teardown that stopped halfway would leave
// an installation without its slot.
func CheckTeardown(ctx context.Context, db Database, o Options, found []Leftover) error {
	rights, err := ReadRights(ctx, db, o)
	if err != nil {
		return err
	}
	hasSlots := slices.ContainsFunc(found, Leftover.isSlot)
	const dropSlots = "cdc-relay teardown --only-slots"
	for _, l := range found {
		if l.Stays() || l.owners == "" {
			continue
		}
		owner, err := postgres.Get[string](ctx, db, "look up the owner of "+l.Object, `SELECT
			coalesce(min(owner::regrole::text), '') FROM (`+l.owners+`) o (owner) WHERE NOT pg_has_role(owner, 'USAGE')`)
		if err != nil {
			return err
		}
		if owner != "" {
			fix := "run cdc-relay teardown as " + owner
			if hasSlots && rights.Replicates {
				fix += "; if that role lacks REPLICATION, first run as this role: " + dropSlots
			}
			return errorWithHint(fix, "nothing was dropped: %s belongs to %s", l.Object, owner)
		}
	}
	if hasSlots && !rights.Replicates {
		return errorWithHint("run this as the relay's role, and then repeat the teardown: "+dropSlots,
			"nothing was dropped: this role lacks REPLICATION, so it can't drop a slot")
	}
	return nil
}

// OnlySlots returns the part of a teardown that needs REPLICATION instead of ownership.
func OnlySlots(found []Leftover) []Leftover {
	return slices.DeleteFunc(found, func(l Leftover) bool { return !l.isSlot() })
}

// remainingGrants finds the roles that init --grant-to has prepared, and their privileges outside the relay's schema.
const remainingGrants = `SELECT role,
		string_agg(format('REVOKE ALL ON %s FROM %s; ', object, role), '' ORDER BY object DESC)
	FROM (SELECT DISTINCT d.refobjid::regrole::text AS role, CASE d.classid
			WHEN 'pg_namespace'::regclass THEN 'SCHEMA ' || d.objid::regnamespace
			WHEN 'pg_proc'::regclass THEN 'FUNCTION ' || d.objid::regprocedure
			ELSE 'TABLE ' || d.objid::regclass END AS object
		FROM pg_class own, aclexplode(own.relacl) a, pg_shdepend d, pg_identify_object(d.classid, d.objid, 0) i
		WHERE own.oid = to_regclass($1) AND a.grantee <> own.relowner AND a.privilege_type = 'DELETE'
			AND (d.refobjid, d.deptype) = (a.grantee, 'a')
			AND d.dbid = (SELECT oid FROM pg_database WHERE datname = current_database())
			AND d.classid IN ('pg_class'::regclass, 'pg_namespace'::regclass, 'pg_proc'::regclass)
			AND NOT CASE WHEN $2 THEN coalesce(i.schema, i.identity) = own.relnamespace::regnamespace::text
				ELSE i.schema IS NOT DISTINCT FROM own.relnamespace::regnamespace::text
					AND rtrim(coalesce(i.name, (SELECT proname FROM pg_proc WHERE oid = d.objid) || '()')) = ANY ($3) END
	) grants GROUP BY role ORDER BY role`

// grantLeftovers returns the privileges that keep DROP ROLE from working. They stay, because the application may use
// the same role. dropped has the names of the relay's objects, unless the whole schema is dropped.
func grantLeftovers(ctx context.Context, db Database, schema string, dropped []string) ([]Leftover, error) {
	return postgres.Select(ctx, db, "look for remaining privileges", func(row pgx.CollectableRow) (Leftover, error) {
		var role, revoke string
		err := row.Scan(&role, &revoke)
		detail := fmt.Sprintf("if only the relay used it, run afterwards: %sDROP ROLE %s", revoke, role)
		return Leftover{Object: "role " + role, Detail: detail}, err
	}, remainingGrants, quote(schema)+".instances", dropped == nil, dropped)
}
