// Package moves rehearses the upgrades and moves of Postgres that docs/upgrading.md describes, with 200 events a second
// and parked events. `make moves` runs it.
package moves

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/postgres/temppostgres"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// For the relay, a minor upgrade is a restart of the server.
func TestMinorUpgrade(t *testing.T) {
	t.Parallel()
	server := startServer(t, "15", nil)
	r := rehearse(t, server.URL)
	check(t, server.Halt(t.Context(), "fast"))
	check(t, server.StartAgain(t.Context()))
	r.verify()
}

const slotIsFree = `SELECT NOT active FROM pg_replication_slots WHERE slot_name = 'cdc_relay'`

func TestPgUpgradeWithoutTheSlot(t *testing.T) {
	t.Parallel()
	for from, to := range map[string]string{"15": "17", "17": "18"} {
		t.Run(from+" to "+to, func(t *testing.T) {
			t.Parallel()
			old, next := startServer(t, from, nil), startServer(t, to, nil)
			r := rehearse(t, old.URL)
			r.stopWithUnsentRows()
			awaitQuery(t, old.URL, slotIsFree)
			execute(t, old.URL, `SELECT pg_drop_replication_slot('cdc_relay')`)
			pgUpgrade(t, old, next)
			r.startOn(next.URL)
			r.verifyPlanned()
		})
	}
}

func TestPgUpgradeWithTheSlot(t *testing.T) {
	t.Parallel()
	old, next := startServer(t, "17", map[string]string{"autovacuum": "off"}), startServer(t, "18", nil)
	r := rehearse(t, old.URL)
	r.app.stop()
	awaitConfirmed(t, old.URL, "cdc_relay")
	r.stopRelay()
	awaitQuery(t, old.URL, slotIsFree)
	execute(t, old.URL, `CHECKPOINT`, `SELECT pg_replication_slot_advance('cdc_relay', pg_current_wal_lsn())`)
	pgUpgrade(t, old, next)
	awaitQuery(t, next.URL, slotIsFree)
	r.startOn(next.URL)
	r.verifyPlanned()
}

func pgUpgrade(t *testing.T, old, next *temppostgres.Server) {
	t.Helper()
	ctx := t.Context()
	hasChecksums := query[string](t, next.URL, `SHOW data_checksums`) == "on" // the default from 18 on
	check(t, old.Halt(ctx, "fast"))
	check(t, next.Halt(ctx, "fast"))
	if hasChecksums {
		run(t, next.Command(ctx, "pg_checksums", "--disable", "--no-sync", next.Data()))
	}
	major, _, _ := strings.Cut(old.Version, ".")
	run(t, next.Command(ctx, "pg_upgrade", "--no-sync", "-U", "postgres",
		"-b", database.Binaries(t, major), "-d", old.Data(), "-D", next.Data()))
	check(t, next.StartAgain(ctx))
}

// awaitConfirmed waits until a slot has confirmed the WAL that is written by now.
func awaitConfirmed(t *testing.T, url, slot string) {
	t.Helper()
	end := query[string](t, url, `SELECT pg_current_wal_flush_lsn()::text`)
	awaitQuery(t, url, `SELECT confirmed_flush_lsn >= $2::text::pg_lsn FROM pg_replication_slots WHERE slot_name = $1`,
		slot, end)
}

// startUsedServer starts a server whose WAL is ahead of a new one's, as that of a production server is.
func startUsedServer(t *testing.T) *temppostgres.Server {
	t.Helper()
	server := startServer(t, "15", nil)
	for range 4 {
		execute(t, server.URL, `SELECT pg_current_xact_id()`, `SELECT pg_switch_wal()`)
	}
	return server
}

// dumpAndRestore copies a database with the programs of the next server.
func dumpAndRestore(t *testing.T, next *temppostgres.Server, from, to string, flags ...string) {
	t.Helper()
	run(t, next.Command(t.Context(), "pg_dump", append(flags, "--format=custom", "--file=dump", from)...))
	run(t, next.Command(t.Context(), "pg_restore", append(flags, "--dbname", to, "dump")...))
}

func TestDumpAndRestore(t *testing.T) {
	t.Parallel()
	old, next := startUsedServer(t), startServer(t, "17", nil)
	r := rehearse(t, old.URL)
	r.stopWithUnsentRows()
	dumpAndRestore(t, next, old.URL, next.URL)
	r.startOn(next.URL)
	r.verifyPlanned()
}

func TestDumpAndRestoreThereAndBack(t *testing.T) {
	t.Parallel()
	old, next := startUsedServer(t), startServer(t, "15", nil)
	r := rehearse(t, old.URL)
	r.stopWithUnsentRows()
	dumpAndRestore(t, next, old.URL, next.URL)
	r.startOn(next.URL)
	r.awaitDeliveries()
	r.stopWithUnsentRows()
	execute(t, old.URL, `SELECT pg_drop_replication_slot('cdc_relay')`, `CREATE DATABASE back`)
	back := fmt.Sprintf("postgres://postgres@127.0.0.1:%d/back?sslmode=disable", old.Port())
	dumpAndRestore(t, old, next.URL, back)
	r.startOn(back)
	r.verifyPlanned()
}

func TestMoveToProviderWithoutSuperuser(t *testing.T) {
	t.Parallel()
	old, next := startUsedServer(t), startServer(t, "18", nil)
	execute(t, next.URL, `CREATE ROLE customer LOGIN REPLICATION`, `CREATE DATABASE shop OWNER customer`)
	url := fmt.Sprintf("postgres://customer@127.0.0.1:%d/shop?sslmode=disable", next.Port())
	r := rehearse(t, old.URL)
	r.stopWithUnsentRows()
	dumpAndRestore(t, next, old.URL, url, "--no-owner", "--no-acl", "--no-publications")
	r.startOn(url)
	r.verifyPlanned()
}

func TestLogicalReplicationAndSwitchover(t *testing.T) {
	t.Parallel()
	blue, green := startUsedServer(t), startServer(t, "17", map[string]string{"wal_retrieve_retry_interval": "100ms"})
	r := rehearse(t, blue.URL)
	dumpAndRestore(t, green, blue.URL, green.URL, "--schema-only")
	execute(t, blue.URL, `CREATE PUBLICATION move FOR ALL TABLES`)
	execute(t, green.URL, `CREATE SUBSCRIPTION move CONNECTION '`+blue.URL+`' PUBLICATION move`)
	awaitQuery(t, green.URL, `SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel`)
	execute(t, blue.URL, `UPDATE cdc_relay.destinations SET url = url || '/hooks'`)
	r.awaitDeliveries()
	r.stopWithUnsentRows()
	awaitConfirmed(t, blue.URL, "move")
	execute(t, green.URL, `DROP SUBSCRIPTION move`)
	const destination = `SELECT d::text FROM cdc_relay.destinations d`
	if got, want := query[string](t, green.URL, destination), query[string](t, blue.URL, destination); got != want {
		t.Errorf("the dynamic destination is %s, want %s", got, want)
	}
	execute(t, green.URL, query[[]string](t, blue.URL, `SELECT array_agg(format('SELECT setval(%L, %s);',
		format('%I.%I', schemaname, sequencename), last_value)) FROM pg_sequences WHERE last_value IS NOT NULL`)...)
	r.startOn(green.URL)
	r.verifyPlanned()
}

func TestFailover(t *testing.T) {
	t.Parallel()
	for name, synchronized := range map[string]bool{"synchronized slot": true, "lost slot": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			primary := startServer(t, "17", map[string]string{
				"hot_standby_feedback": "on", "sync_replication_slots": fmt.Sprint(synchronized),
			})
			standby, err := database.Standby(t.Context(), primary, "east")
			check(t, err)
			t.Cleanup(func() { standby.Stop() })
			if synchronized {
				execute(t, primary.URL, `ALTER SYSTEM SET synchronized_standby_slots = 'east'`)
			}
			execute(t, primary.URL, `ALTER SYSTEM SET synchronous_standby_names = 'east'`, `SELECT pg_reload_conf()`)
			r := rehearse(t, fmt.Sprintf(
				"postgres://postgres@127.0.0.1:%d,127.0.0.1:%d/postgres?sslmode=disable&target_session_attrs=read-write",
				primary.Port(), standby.Port()))
			await.Within(t, 2*time.Minute, "the slot on the standby", func() bool {
				execute(t, primary.URL, `SELECT pg_log_standby_snapshot()`) // which the server does every 15 s by itself
				return synchronized == query[bool](t, standby.URL,
					`SELECT EXISTS (SELECT FROM pg_replication_slots WHERE synced AND NOT temporary)`)
			})
			const created = `SELECT made_at::text FROM cdc_relay.slot_state WHERE slot_name = 'cdc_relay'`
			before := query[string](t, primary.URL, created)
			check(t, primary.Halt(t.Context(), "immediate"))
			execute(t, standby.URL, `SELECT pg_promote()`)
			r.verify()
			if kept := query[string](t, standby.URL, created) == before; kept != synchronized {
				t.Errorf("the slot was kept: %v, want %v", kept, synchronized)
			}
		})
	}
}
