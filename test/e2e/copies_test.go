package e2e

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/postgres/temppostgres"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// sibling returns an empty database on the same server. Its testbed shares the receiver.
func (b *testbed) sibling(t *testing.T) *testbed {
	t.Helper()
	return &testbed{Database: database.On(t, b.URL), receiver: b.receiver}
}

// restoreFrom copies a database with pg_dump and pg_restore.
func (b *testbed) restoreFrom(t *testing.T, original *testbed, dumpFlags ...string) {
	t.Helper()
	b.Client(t, original.Dump(t, append(dumpFlags, "--format=custom")...), "pg_restore", "--exit-on-error")
}

func (b *testbed) drain(t *testing.T) {
	t.Helper()
	b.mustRun(t, "run", "--until-drained", "--max", "30s")
}

// wantRequests expects the paths and bodies of all requests so far, in any order.
func (b *testbed) wantRequests(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	for _, r := range b.receiver.requests() {
		got = append(got, r.path[strings.LastIndex(r.path, "/")+1:]+" "+r.body)
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("the receiver got %q, want %q", got, want)
	}
}

func TestG9RestoredTableOfDestinationsWins(t *testing.T) {
	t.Parallel()
	production := setupRows(t, "")
	production.Exec(t, production.register("old"))
	production.mustRun(t, "destination", "pause", "old")
	production.insertNumbers(t, 1, 1)
	production.runOnce(t)
	production.Exec(t, production.register("new")+`; DELETE FROM cdc_relay.paused_destinations`)

	t.Run("without rows", func(t *testing.T) {
		b := production.sibling(t)
		b.restoreFrom(t, production, "--exclude-table-data=cdc_relay.destinations")
		b.configure(t, withRows)
		b.insertNumbers(t, 2, 2)
		b.drain(t)
		b.wantRequests(t)
		b.awaitTrue(t, `SELECT bool_and(state = 'DEAD') FROM cdc_relay.dead_letters`)
	})
	t.Run("masked", func(t *testing.T) {
		b := production.sibling(t)
		b.receiver.reset()
		b.Load(t, strings.NewReplacer("/old\t", "/masked\t", "/new\t", "/masked\t").Replace(production.Dump(t)))
		b.configure(t, withRows)
		b.insertNumbers(t, 2, 2)
		b.drain(t)
		b.wantDestinations(t, "1", "masked")
		b.wantDestinations(t, "2", "masked")
	})
}

func TestG9DestinationsFollowWritesWithoutTriggers(t *testing.T) {
	t.Parallel()
	for _, state := range []string{"stopped", "running"} {
		t.Run(state, func(t *testing.T) {
			if state == "running" {
				long.Test(t)
			}
			t.Parallel()
			b := setupRows(t, "")
			b.asRole(t, withRows)
			for _, name := range []string{"kept", "deleted", "moved", "disabled", "renamed"} {
				b.Exec(t, b.register(name))
			}
			if state == "running" {
				b.start(t)
				b.awaitConfirmed(t)
			}
			b.Load(t, `BEGIN; ALTER TABLE cdc_relay.destinations DISABLE TRIGGER ALL; `+b.register("added")+`;
				DELETE FROM cdc_relay.destinations WHERE name = 'deleted';
				UPDATE cdc_relay.destinations SET url = url || '-new' WHERE name = 'moved';
				UPDATE cdc_relay.destinations SET state = 'DISABLED' WHERE name = 'disabled';
				UPDATE cdc_relay.destinations SET name = 'another' WHERE name = 'renamed';
				ALTER TABLE cdc_relay.destinations ENABLE TRIGGER ALL; COMMIT`)
			const corrected = `SELECT array_agg(subject ORDER BY subject) IS NOT DISTINCT FROM
				'{added,another,deleted,disabled,moved,renamed}' FROM cdc_relay.audit WHERE action = 'destination.correct'`
			if state == "running" {
				b.awaitTrue(t, corrected)
			}
			b.insertNumbers(t, 1, 1)
			b.drain(t)
			b.wantRequests(t, "added 1", "kept 1", "moved-new 1", "renamed 1")
			b.drain(t)
			b.awaitTrue(t, corrected)
		})
	}
}

// named configures an installation with two outboxes and an inbox. Its static destination has its name as the path.
func (b *testbed) named(t *testing.T, name string) string {
	t.Helper()
	config := b.destination("main", b.receiver.URL+"/"+name) + fmt.Sprintf(`installation: %q
destinations_table: { enabled: true }
outboxes:
  - { name: marked, table: outbox_events, columns: { deliver_at: deliver_at } }
  - { name: plain, table: plain, mark_processed: false }
inbox:
  listen: %q
  partners: [ { name: shop, preset: standard, secrets: [ %s ] } ]
  processing: { handler: { url: %q, secrets: [ %[3]s ] } }
`, name, ports.Free(t), secret, b.receiver.URL+"/handler")
	b.configure(t, config)
	return config
}

// leaveWork makes the database one of production, with each kind of unfinished work.
func (b *testbed) leaveWork(t *testing.T) {
	t.Helper()
	b.named(t, "production")
	b.mustRun(t, "init")
	b.Exec(t, b.register("customer"))
	b.mustRun(t, "destination", "pause", "customer")
	b.insertNumbers(t, 1, 1)
	b.delay(t, "2")
	b.runOnce(t)
	b.mustRun(t, "destination", "resume", "customer")
	b.insertNumbers(t, 3, 3)
	b.Exec(t, `INSERT INTO plain (id, payload) VALUES (gen_random_uuid(), '4');
		UPDATE cdc_relay.dead_letters SET deliver_at = now() WHERE state = 'DELAYED';
		INSERT INTO cdc_relay.replays (id, source, from_lsn, until_lsn, rate, total)
			VALUES ('open', 'table', '0/0', pg_current_wal_lsn(), 0, 1);
		INSERT INTO webhook_inbox (id, partner_name, partner_event_id, payload, body, status)
			VALUES (gen_random_uuid(), 'shop', 'e', '5', '5', 'PENDING')`)
	b.receiver.reset()
}

// physicalCopy starts a server with the data of b's server.
func (b *testbed) physicalCopy(t *testing.T, o temppostgres.Options) *testbed {
	t.Helper()
	server, err := temppostgres.StartLocal(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Stop() })
	address, err := url.Parse(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	address.Path = b.Name
	copied := &database.Database{Name: b.Name, URL: address.String()}
	copied.Conn = copied.Connect(t)
	return &testbed{Database: copied, receiver: b.receiver}
}

func TestG9CopySendsNothingOfTheOriginal(t *testing.T) {
	t.Parallel()
	t.Run("dump", func(t *testing.T) {
		t.Parallel()
		production := setup(t, "")
		production.leaveWork(t)
		b := production.sibling(t)
		b.restoreFrom(t, production)
		b.adopt(t)
		b.undoAdoption(t)
	})
	t.Run("base backup", func(t *testing.T) {
		long.Test(t)
		t.Parallel()
		production, server := ownServer(t, nil, "")
		production.leaveWork(t)
		production.physicalCopy(t, temppostgres.Options{BackupOf: server}).adopt(t)
	})
	t.Run("snapshot with the slot", func(t *testing.T) {
		long.Test(t)
		t.Parallel()
		production, server := ownServer(t, nil, "")
		production.leaveWork(t)
		if err := server.Halt(t.Context(), "fast"); err != nil {
			t.Fatal(err)
		}
		b := production.physicalCopy(t, temppostgres.Options{CopyOf: server})
		if err := server.StartAgain(t.Context()); err != nil {
			t.Fatal(err)
		}
		b.named(t, "production")
		b.asRole(t, "")
		b.URL = strings.Replace(b.URL, "postgres@", "r_"+b.Name+"@", 1)
		b.adopt(t)
	})
}

func (b *testbed) adopt(t *testing.T) {
	t.Helper()
	for _, name := range []string{"", "staging"} {
		b.named(t, name)
		for _, line := range []string{"run --until-drained", "init", "destination test customer"} {
			b.wantExit(t, line, 2, "its name is production", "init --copy")
		}
	}
	b.startCommand(t, "tail", "--forward", b.receiver.URL).awaitLog(t, "its name is production")
	b.wantExit(t, "init --copy", 2, "1 would be disabled", "3 would be discarded", "1 would be cancelled", "--yes")
	b.wantExit(t, "init --copy --yes", 0, "1 disabled", "3 discarded", "1 cancelled", "1 discarded")
	b.wantExit(t, "init --copy --yes", 2, "has the name staging already")
	b.insertNumbers(t, 6, 6)
	b.drain(t)
	b.wantRequests(t, "staging 6")
}

func (b *testbed) undoAdoption(t *testing.T) {
	t.Helper()
	b.receiver.reset()
	b.mustRun(t, "destination", "enable", "customer")
	b.start(t)
	b.awaitConfirmed(t)
	b.mustRun(t, "dlq", "retry", "--state", "DISCARDED", "--error", "copied database")
	b.mustRun(t, "inbox", "retry", "--outcome", "discarded", "--all")
	b.receiver.await(4)
	b.mustRun(t, "recover", "--destination", "main", "--since", "1h")
	b.receiver.await(6)
	b.wantRequests(t, "customer 1", "customer 2", "staging 2", "staging 3", "staging 4", "handler 5")
}

func TestCopyLeavesTheOriginalAlone(t *testing.T) {
	long.Test(t)
	t.Parallel()
	production := setup(t, "installation: production\n")
	relay := production.start(t) // The first start stores the name.
	production.awaitTrue(t, `SELECT EXISTS (SELECT FROM pg_stat_replication WHERE state = 'streaming')`)
	production.mustRun(t, "checkpoint", "save", "held", "--hold")
	b := production.sibling(t)
	b.restoreFrom(t, production)

	production.environment = []string{"CDC_RELAY_INSTALLATION=live"}
	production.wantExit(t, "init --copy --yes", 2, "is running on this database")
	production.wantExit(t, "init --rename", 0, "from production to live")
	relay.awaitLog(t, "belongs to another installation")
	<-relay.done

	b.configure(t, b.destination("main", b.receiver.URL)+"installation: staging\n")
	b.replaceConfig(t, "name: "+b.Name, "name: "+production.Name)
	b.wantExit(t, "init --copy --yes", 2, "slot.name")
	b.replaceConfig(t, "name: "+production.Name, "name: "+b.Name)
	b.mustRun(t, "init", "--copy", "--yes")
	b.mustRun(t, "checkpoint", "drop", "held")
	production.awaitTrue(t, `SELECT count(*) = 2 FROM pg_replication_slots WHERE database = current_database()`)
}
