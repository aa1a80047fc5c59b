package provision

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/sql"
)

// selectOpenDefiners finds functions by their signatures, because an application may have its own cancel in a shared
// schema. A role of a Data API may have a deliberate grant on cancel, but has no use for a trigger function.
const selectOpenDefiners = `SELECT p.oid::regprocedure::text AS signature, p.oid, p.proname,
      coalesce(r.rolname::text, 'public') AS grantee, pg_has_role(p.proowner, 'USAGE') AS revocable
    FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace,
      aclexplode(coalesce(p.proacl, acldefault('f', p.proowner))) a LEFT JOIN pg_roles r ON r.oid = a.grantee
    WHERE n.nspname = %s AND p.prosecdef AND (a.grantee = 0
        OR p.prorettype = 'trigger'::regtype AND r.rolname IN (` + sql.APIRoles + `))
      AND p.proname || '(' || oidvectortypes(p.proargtypes) || ')' IN ('%s')`

// definerSignatures are the SECURITY DEFINER functions of the migrations. TestPublicCanRunNoDefinerFunction fails if
// one is missing.
var definerSignatures = []string{
	"cancel(anycompatible, text)", "empty_log(regclass)", "cancel_letter()", "forget_endpoint()",
	"identify_destination()", "note_destination()", "note_gap()", "note_settled()", "pause_with_tenant()",
	"require_conversions()", "reset_lanes()",
}

// openDefiners returns the query of the grants that let the public run the relay's SECURITY DEFINER functions.
func openDefiners(schema string) string {
	return fmt.Sprintf(selectOpenDefiners, catalog.Literal(schema), strings.Join(definerSignatures, "',\n        '"))
}

// selectClosable keeps the public's right to cancel if the owner has granted it: the application's transactions would
// fail without it. No migration leaves cancel or empty_log open, and a restore without privileges opens both. So cancel
// is open on purpose if empty_log is closed. A function that this transaction has created says nothing either way.
const selectClosable = `WITH f AS (SELECT *,
      coalesce(oid = ANY (nullif(current_setting('cdc_relay.existing_objects', true), '')::oid[]), true) AS existed
    FROM (%s) f)
    SELECT * FROM f WHERE revocable
      AND (proname <> 'cancel' OR NOT existed OR EXISTS (SELECT FROM f WHERE proname = 'empty_log' AND existed))`

// closable returns the query of the openDefiners that the current role owns, and has not opened on purpose.
func closable(schema string) string { return fmt.Sprintf(selectClosable, openDefiners(schema)) }

// closeDefinersSQL returns the statement that revokes the closable grants.
func closeDefinersSQL(schema string) string {
	return `-- The public must not run the functions that have their owner's rights.
DO $close$ DECLARE
  granted record;
BEGIN
  FOR granted IN ` + closable(schema) + `
  LOOP
    EXECUTE format('REVOKE ALL ON FUNCTION %s FROM %I', granted.signature, granted.grantee);
    IF granted.existed THEN
      RAISE NOTICE 'revoked % from %', granted.signature, granted.grantee;
    END IF;
  END LOOP;
END $close$;
`
}

// closeDefiners closes the functions of a schema that needs no migration: pg_restore --no-acl leaves them all open.
// It returns a remark about what it has done, or "".
func closeDefiners(ctx context.Context, db Database, schema string) (string, error) {
	remark, err := describeClosable(ctx, db, schema)
	if err != nil || remark == "" {
		return "", err
	}
	// Without the lock, one of two concurrent REVOKEs would fail.
	return remark, pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		return postgres.Exec(ctx, tx, "revoke functions from the public",
			postgres.LimitBlocking+lockForMigration(schema)+closeDefinersSQL(schema))
	})
}

// describeClosable returns a remark about the grants that closeDefinersSQL will revoke, or "".
func describeClosable(ctx context.Context, db Database, schema string) (string, error) {
	open, err := postgres.Select(ctx, db, "look up the privileges on functions", pgx.RowTo[string],
		`SELECT DISTINCT signature FROM (`+closable(schema)+`) f ORDER BY 1`)
	if err != nil || len(open) == 0 {
		return "", err
	}
	remark := "; revoked from the public: " + ShortList(open)
	if slices.ContainsFunc(open, func(signature string) bool { return strings.Contains(signature, "cancel(") }) {
		remark += "; if your application cancels events: " + grantCancel(schema, "app")
	}
	return remark, nil
}
