package stream

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// These tests are about committed rows that don't reach a receiver. A user must be able to see that, and why.

const insertMarked = `INSERT INTO outbox_events (id, aggregate_id, payload, processed_at)
	VALUES ($1::int, 'a', to_jsonb($1::int), $2::text::timestamptz)`

func idsInOutbox(t *testing.T, b *Testbed) string {
	t.Helper()
	return database.One[string](t, b.Database, `SELECT string_agg(id::text, ' ' ORDER BY id) FROM outbox_events`)
}

func TestG15RowWithAZeroMarkIsReportedAndKept(t *testing.T) {
	t.Parallel()
	alerts := NewReceiver(t)
	b := Setup(t, "outbox: { table: outbox_events, retention: 1h, delete_history: true }\n"+AlertsTo(alerts))
	b.Exec(t, SerialOutbox)
	b.Exec(t, insertMarked, 1, "0001-01-01 00:00:00Z") // Only retention can find the rows from before the slot.
	b.Exec(t, insertMarked, 2, "1971-06-01")
	b.MustRun(t, "init")
	b.Start(t)
	b.AwaitTrue(t, `SELECT NOT EXISTS (SELECT FROM outbox_events WHERE id = 2)`)
	b.Exec(t, insertMarked, 3, "-infinity")
	b.Exec(t, insertMarked, 4, "epoch")
	b.Exec(t, insertMarked, 5, "now")
	b.Exec(t, insertMarked, 6, nil)
	b.WantAccepted(t, "6")
	if got := idsInOutbox(t, b); got != "1 3 4 5 6" {
		t.Fatalf("the outbox has the rows %s, want all but 2", got)
	}
	b.WantReported(t, "ZERO_MARK 1 3 4")
	b.AwaitStatus(t, "reported")
	if alert := alerts.Await(1)[0].Body; !strings.Contains(alert, "stream_gaps") {
		t.Errorf("the alert is %s, want one about reported rows", alert)
	}
	b.WantExit(t, "event show 3", 0, "only reports the row")
	b.WantExit(t, "event show 5", 0, "inserted as processed")

	b.MustRun(t, "reported", "--dismiss", "--event", "4")
	b.MustRun(t, "reported", "--send", "--cause", "ZERO_MARK")
	b.WantAccepted(t, "6", "1", "3")
	b.AwaitTrue(t, `SELECT bool_and(coalesce(processed_at > now() - interval '1 hour', false)) FROM outbox_events`)
	b.WantReported(t)
}

func TestG15StreamReportsAZeroMarkWithoutRetention(t *testing.T) {
	t.Parallel()
	b := SetupRepairs(t, "")
	b.Start(t)
	b.Exec(t, insertMarked, 1, "0001-01-01 00:00:00+01")
	b.WantReported(t, "ZERO_MARK 1")
	b.MustRun(t, "recover", "--event", "1")
	b.WantAccepted(t, "1")
}

func TestG15TableOfAPatternThatIsLeftOutIsNamed(t *testing.T) {
	t.Parallel()
	alerts := NewReceiver(t)
	b := Setup(t, `outboxes: [ { name: tenants, table: "tenant_*.outbox_events", id_prefix: "",
  columns: { headers: headers } } ]`+"\n"+AlertsTo(alerts))
	for _, schema := range []string{"tenant_a", "tenant_b", "tenant_c"} {
		b.Exec(t, `CREATE SCHEMA `+schema+`; `+strings.Replace(SerialOutbox, "outbox_events", schema+".outbox_events", 1))
	}
	b.Exec(t, `ALTER TABLE tenant_a.outbox_events ADD headers jsonb;
		ALTER TABLE tenant_c.outbox_events ADD headers jsonb, SET UNLOGGED`)
	for _, command := range []string{"init", "doctor"} {
		b.WantExit(t, command, 0, `tenant_b.outbox_events has no column "headers"`, "tenant_c.outbox_events is an unlogged")
	}
	b.Start(t)
	b.Exec(t, `INSERT INTO tenant_a.outbox_events (payload) VALUES ('"a"');
		INSERT INTO tenant_b.outbox_events (id, payload) VALUES (2, '"b"')`)
	b.WantAccepted(t, `"a"`)
	b.AwaitStatus(t, "tenant_b.outbox_events", "tenant_c.outbox_events")
	await.For(t, "an alert that names the table", func() bool {
		return strings.Contains(strings.Join(Bodies(alerts.Requests()), ""), "tenant_b.outbox_events")
	})
	b.Exec(t, `ALTER TABLE tenant_b.outbox_events ADD headers jsonb; DROP TABLE tenant_c.outbox_events`)
	b.WantAccepted(t, `"a"`, `"b"`)
	b.AwaitStatus(t, "Everything is all right")
}

// TestG15NewTableThatWaitsIsNamed lets the relay wait, without an error, while it adds a table.
func TestG15NewTableThatWaitsIsNamed(t *testing.T) {
	t.Parallel()
	alerts := NewReceiver(t)
	b := Setup(t, `outboxes: [ { name: tenants, table: "tenant_*.outbox_events", id_prefix: "" } ]`+"\n"+AlertsTo(alerts))
	b.MustRun(t, "init")
	b.Start(t).AwaitLog(t, `"message":"streaming"`) // A start writes the table that the test locks.
	b.AwaitStatus(t, "Everything is all right")
	holder := b.Connect(t)
	if _, err := holder.Exec(t.Context(), `BEGIN; LOCK cdc_relay.outboxes IN SHARE MODE`); err != nil {
		t.Fatal(err)
	}
	b.Exec(t, `CREATE SCHEMA tenant_a; `+strings.Replace(SerialOutbox, "outbox_events", "tenant_a.outbox_events", 1)+
		`; INSERT INTO tenant_a.outbox_events (payload) VALUES ('"a"')`)
	b.AwaitStatus(t, "tenant_a.outbox_events", "its events wait")
	await.For(t, "an alert that names the table", func() bool {
		return strings.Contains(strings.Join(Bodies(alerts.Requests()), ""), "tenant_a.outbox_events")
	})
	if _, err := holder.Exec(t.Context(), `ROLLBACK`); err != nil {
		t.Fatal(err)
	}
	b.WantAccepted(t, `"a"`)
	b.AwaitStatus(t, "Everything is all right")
}

func TestPayloadThatIsNoDocumentIsRefused(t *testing.T) {
	t.Parallel()
	const largeObject = `lo_from_bytea(0, '{"total": 1}')`
	for _, c := range []struct{ kind, value, warning string }{
		{"oid", largeObject, "number of a large object"},
		{"text", largeObject, "numbers of large objects"},
		{"bigint", "17", "no document"},
		{"text", "17036", ""},
	} {
		t.Run(c.kind+" "+c.warning, func(t *testing.T) {
			t.Parallel()
			b := Setup(t, "outbox: { table: outbox_events }\n")
			b.Exec(t, strings.Replace(SerialOutbox, "jsonb", c.kind, 1))
			b.Exec(t, `INSERT INTO outbox_events (payload) VALUES (`+c.value+`)`)
			for _, command := range []string{"init", "doctor"} {
				if c.warning != "" {
					b.WantExit(t, command, 2, c.warning)
				} else if out := b.WantExit(t, command, 0); strings.Contains(out, `column "payload"`) {
					t.Errorf("%s warns of the payload:\n%s", command, out)
				}
			}
		})
	}
}

func TestPayloadThatIsEncodedTwiceGetsAWarning(t *testing.T) {
	t.Parallel()
	const warning, encoded = "encoded twice", `"{\"card\": \"private\"}"`
	b := Setup(t, "")
	b.Configure(t, b.Destination("main", b.Receiver.URL)+`    transform: "."`+"\n")
	b.MustRun(t, "init")
	b.Start(t)
	b.Exec(t, `INSERT INTO outbox_events (payload) SELECT '"{text}"' FROM generate_series(1, 200)`)
	b.Receiver.Await(200)
	if out := b.WantExit(t, "doctor --verbose", 0); strings.Contains(out, warning) {
		t.Errorf("doctor warns of ordinary strings:\n%s", out)
	}

	b.Exec(t, `INSERT INTO outbox_events (payload) VALUES ('`+encoded+`')`)
	if got := b.Receiver.Await(201)[200].Body; got != encoded {
		t.Errorf("the receiver got %s, want %s", got, encoded)
	}
	await.For(t, "status to warn", func() bool { return strings.Contains(b.WantExit(t, "status", 0), warning) })
	shown := b.WantExit(t, "status --check=warning", 0, warning, "main") + b.WantExit(t, "doctor", 0, `column "payload"`)
	if strings.Contains(shown, "private") {
		t.Errorf("a warning quotes the payload:\n%s", shown)
	}
}

func TestRowsAreMarkedAfterAMigrationChangesATypeOfTheOutbox(t *testing.T) {
	t.Parallel()
	for name, migration := range map[string]string{
		"longer id":    "id TYPE varchar(80)",
		"id as text":   "id TYPE text",
		"time's digit": "created_at TYPE timestamptz(0)",
		"time's zone":  "created_at TYPE timestamp",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := Setup(t, "outbox: { table: outbox_events }\n")
			b.Exec(t, strings.Replace(SerialOutbox, "bigserial", "varchar(36)", 1))
			b.MustRun(t, "init")
			b.Start(t)
			const allMarked = `SELECT bool_and(processed_at IS NOT NULL) FROM outbox_events`
			b.Exec(t, `INSERT INTO outbox_events (id, payload) VALUES (repeat('a', 36), '1')`)
			b.AwaitTrue(t, allMarked)
			b.Exec(t, `ALTER TABLE outbox_events ALTER `+migration)
			length := 36
			if strings.HasPrefix(migration, "id") {
				length = 60
			}
			b.Exec(t, fmt.Sprintf(`INSERT INTO outbox_events (id, payload) VALUES (repeat('b', %d), '2')`, length))
			b.WantAccepted(t, "1", "2")
			b.AwaitTrue(t, allMarked)
		})
	}
}

func TestG15EventShowSaysWhyADestinationLacksAnEvent(t *testing.T) {
	t.Parallel()
	b := SetupRows(t, "")
	b.Exec(t, TextAggregates)
	changes := map[string]string{
		"all": "tenant = tenant", "types": "event_types = '{user.*}'", "expression": "expression = 'payload.order > 5'",
		"foreign": "tenant = 'bolt'", "disabled": "state = 'DISABLED'",
	}
	for name, change := range changes {
		b.AddCustomer(t, "acme", name)
		b.Exec(t, `UPDATE cdc_relay.destinations SET `+change+` WHERE name = $1`, name)
	}
	id := b.Order(t, "acme 1 order.paid")
	b.Drain(t)
	b.AddCustomer(t, "acme", "newer")
	b.WantExit(t, "event show "+id, 0, "order.paid is not in its event_types", "its expression is false",
		"the destination is disabled", "was added after the event")
	b.WantExit(t, "event show --output json "+id, 0, "receives only events of tenant bolt")
	if got := b.Receiver.Requests(); len(got) != 1 {
		t.Errorf("%d requests, want one", len(got))
	}
}
