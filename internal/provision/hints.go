package provision

import (
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Explain adds a hint to a Postgres error, if the fix is known.
func Explain(err error, o Options) error {
	var pg *pgconn.PgError
	if hint.Of(err) != "" || !errors.As(err, &pg) {
		return err
	}
	switch pg.Code {
	case pgerrcode.InsufficientPrivilege:
		return hint.Wrap(err, privilegeFix(pg, o))
	case pgerrcode.ConfigurationLimitExceeded:
		return hint.Wrap(err, "every replication slot is taken: "+freeSlotFix)
	case pgerrcode.UntranslatableCharacter:
		return hint.Wrap(err, "correct or delete the outbox row that has this byte, then run the command again")
	case pgerrcode.ReadOnlySQLTransaction:
		return hint.Wrap(err, "set database.url to the primary: name all servers and add target_session_attrs=read-write")
	case pgerrcode.ObjectNotInPrerequisiteState:
		if strings.Contains(pg.Message, "wal_level") {
			return hint.Wrap(err, walLevelFix)
		}
	}
	return err
}

const freeSlotFix = "drop an unused one (SELECT slot_name, active FROM pg_replication_slots), " +
	"or raise max_replication_slots and restart Postgres"

const walLevelFix = "ALTER SYSTEM SET wal_level = logical; and restart Postgres " +
	"(on RDS and Aurora: rds.logical_replication = 1, on Cloud SQL: cloudsql.logical_decoding = on, " +
	"on Azure: wal_level in the server parameters)"

func replicationFix(role string) string {
	return fmt.Sprintf("ALTER ROLE %s REPLICATION (on RDS and Aurora: GRANT rds_replication TO %s)", role, role)
}

func privilegeFix(pg *pgconn.PgError, o Options) string {
	switch {
	case forbidsOutputPlugin(pg):
		return outputPluginFix
	case strings.Contains(pg.Message, "replication"), strings.Contains(pg.Detail, "REPLICATION"):
		return replicationFix("the_relay's_role")
	case strings.Contains(pg.Message, "must be owner"):
		return fmt.Sprintf("let the owner of %s run `cdc-relay init --grant-to ROLE`, or its output with --print-sql",
			o.Table.Name)
	default:
		return "let a DBA run `cdc-relay init --grant-to ROLE`, or its output with --print-sql; " +
			"cdc-relay doctor lists the missing grants"
	}
}

// connectHints maps the SQLSTATE of a failed connection to its fix.
var connectHints = map[string]string{
	pgerrcode.InvalidPassword:                   checkCredentials,
	pgerrcode.InvalidAuthorizationSpecification: checkCredentials,
	pgerrcode.InsufficientPrivilege: "GRANT CONNECT ON DATABASE … TO the relay's role; " +
		"if another privilege is missing, cdc-relay doctor names it",
	pgerrcode.InvalidCatalogName: "check the database name in database.url",
	pgerrcode.UndefinedObject:    "remove the parameter from database.url: it is not a Postgres setting",
	pgerrcode.TooManyConnections: "raise max_connections, or reserve connections for the relay's role",
}

const checkCredentials = "check user and password in database.url, and that pg_hba.conf allows this host"

// ExplainConnect adds a hint to a connection error, if the fix is known.
func ExplainConnect(err error) error {
	if fix := connectHints[postgres.Code(err)]; fix != "" && hint.Of(err) == "" {
		return hint.Wrap(err, fix)
	}
	return err
}

// errorWithHint formats an error and attaches a fix.
func errorWithHint(fix, format string, args ...any) error {
	return hint.Wrap(fmt.Errorf(format, args...), fix)
}

// ShortList joins at most three names for a message, and counts the others.
func ShortList(tables []string) string {
	const limit = 3
	if len(tables) > limit {
		return fmt.Sprintf("%s and %d others", strings.Join(tables[:limit], ", "), len(tables)-limit)
	}
	return strings.Join(tables, ", ")
}
