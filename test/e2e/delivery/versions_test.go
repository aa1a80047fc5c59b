package delivery

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/tidwall/gjson"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// contracts has the config after each step of a payload's history. v2 makes total an object, and v3 renames it.
var contracts = []string{`
event_types: [ { name: order.paid, schema: ` + totalSchemas[0] + ` } ]
payload_versions: [ { name: v1 } ]
`, `
event_types: [ { name: order.paid, schema: ` + totalSchemas[1] + ` } ]
payload_versions:
  - name: v1` + secondVersion, `
event_types: [ { name: order.paid, schema: ` + totalSchemas[2] + ` } ]
payload_versions:
  - name: v1` + secondVersion + `  - name: v3
    changes: [ { event_types: [ order.paid ], down: "{n, id, total: .price}", schema_before: ` + totalSchemas[1] + ` } ]
`}

var totalSchemas = []string{
	`{ required: [ total ], properties: { total: { type: number } } }`,
	`{ required: [ total ], properties: { total: { type: object } } }`,
	`{ required: [ price ], properties: { total: false } }`,
}

var secondVersion = `
  - name: v2
    changes: [ { event_types: [ order.paid ], down: ".total = .total.amount", schema_before: ` + totalSchemas[0] + ` } ]
`

// totals has the member that changes, in each version.
var totals = []string{`"total": 12.50`, `"total": {"amount": 12.50}`, `"price": {"amount": 12.50}`}

const versionedRows = `
outbox: { columns: { tenant: tenant, payload_version: version } }
destinations_table: { enabled: true, defaults: { body: standard } }
retry: { inline: { attempts: 1 }, schedule: [ 50ms, 50ms, 50ms, 50ms, 50ms, 50ms ] }
`

// versioned is an application with ten tenants, each of which has one aggregate.
type versioned struct {
	*Testbed
	written int
}

func setupVersions(t *testing.T, contract string) *versioned {
	b := &versioned{Testbed: SetupEmpty(t, "")}
	b.Configure(t, versionedRows+contract)
	b.MustRun(t, "init")
	return b
}

// write commits some events of each tenant in a version. Those of the first version don't state it.
func (b *versioned) write(t *testing.T, version, events int) {
	for range events {
		b.written++
		b.Exec(t, `INSERT INTO outbox_events (tenant, aggregate_id, event_type, payload, version)
			SELECT 't' || n, md5(n::text)::uuid, 'order.paid', $1::text::jsonb, nullif($2, 'v1') FROM generate_series(0, 9) n`,
			fmt.Sprintf(`{"n": %d, "id": 12345678901234567890, %s}`, b.written, totals[version-1]), fmt.Sprint("v", version))
	}
}

func (b *versioned) add(t *testing.T, tenant, name, settings string) {
	b.AddCustomer(t, tenant, name)
	b.Exec(t, `UPDATE cdc_relay.destinations SET settings = settings || $2::text::jsonb WHERE name = $1`, name, settings)
}

// exportedSchema returns the schema of a request's body in a version.
func (b *versioned) exportedSchema(t *testing.T, version string) *jsonschema.Schema {
	text := b.MustRun(t, "catalog", "export", "--payload-version", version)
	document, err := jsonschema.UnmarshalJSON(strings.NewReader(text))
	compiler := jsonschema.NewCompiler()
	if err != nil || compiler.AddResource("openapi.json", document) != nil {
		t.Fatalf("read the export: %v", err)
	}
	return compiler.MustCompile("openapi.json#/webhooks/order.paid/post/requestBody/content/application~1json/schema")
}

// The name of an endpoint ends with the version that it has at the end. Those that begin with b get batches.
func TestG9ApplicationMovesThroughThreeVersions(t *testing.T) {
	t.Parallel()
	b := setupVersions(t, contracts[0])
	for i := range 100 {
		name, settings := fmt.Sprintf("e%d-v%d", i, 1+i%3), `{}`
		if i%7 == 0 {
			name, settings = "b"+name, `{"batch": {"max_events": 5, "max_wait": "5ms"}}`
		}
		b.add(t, fmt.Sprint("t", i/10), name, settings)
	}
	upgrade := func(version string) {
		b.Exec(t, `UPDATE cdc_relay.destinations SET settings = settings || jsonb_build_object('payload_version', $1::text)
			WHERE right(name, 2) >= $1`, version)
	}
	var requests atomic.Int64
	b.Receiver.RespondWith(func(w http.ResponseWriter, r Request) {
		if requests.Add(1)%40 == 0 && r.Header.Get("Cdc-Relay-Attempt") == "1" {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	relay := b.Start(t)
	relay.AwaitLog(t, StreamingLine)
	b.write(t, 1, 5)
	b.ReplaceConfig(t, contracts[0], contracts[1]) // The config comes first.
	relay.Reload(t)
	b.write(t, 1, 3)
	upgrade("v2")
	b.write(t, 2, 5)
	b.write(t, 3, 3) // The application comes first.
	b.write(t, 2, 1) // One of its processes is not replaced yet.
	b.AwaitStatus(t, `the config lacks the payload version "v3"`)
	b.ReplaceConfig(t, contracts[1], contracts[2]+"current_payload_version: v3\n")
	relay.Reload(t)
	upgrade("v3")
	b.write(t, 3, 3)
	b.AwaitTrue(t, `SELECT bool_and(processed_at IS NOT NULL) FROM outbox_events`)
	first := len(b.Receiver.Accepted())
	b.MustRun(t, "replay", "--since", "1h", "--tenant", "t0", "--wait", "60s")

	b.checkBodies(t, b.Receiver.Accepted()[:first], 100)
	b.checkBodies(t, b.Receiver.Accepted()[first:], 10)
	if out := b.MustRun(t, "delivery", "export", "--bodies", "--format", "jsonl", "--tenant", "t0"); strings.Count(out,
		`"content":"sent"`) != 2*10*b.written {
		t.Errorf("not each receipt has its body:\n%.2000s", out)
	}
	await.For(t, "the alert to end", func() bool {
		return !strings.Contains(b.MustRun(t, "status"), "lacks")
	})
}

// checkBodies expects each of some endpoints to have got each of its events once, in order.
func (b *versioned) checkBodies(t *testing.T, requests []Request, endpoints int) {
	schemas := make(map[string]*jsonschema.Schema)
	for _, version := range []string{"v1", "v2", "v3"} {
		schemas[version] = b.exportedSchema(t, version)
	}
	ids := database.One[map[string]int64](t, b.Database, `SELECT json_object_agg(id, payload -> 'n') FROM outbox_events`)
	last := make(map[string]int64)
	for _, r := range requests {
		version, own := r.Header.Get("Cdc-Relay-Payload-Version"), r.Path[len(r.Path)-2:]
		if schemas[version] == nil || version > own || r.Header.Get("Payload-Version") != "" {
			t.Fatalf("%s has got the headers %v", r.Path, r.Header)
		}
		for _, item := range gjson.Parse(r.Body).Array() {
			body, _ := jsonschema.UnmarshalJSON(strings.NewReader(item.Raw))
			if err := schemas[version].Validate(body); err != nil {
				t.Fatalf("%s has got %s as %s: %v", r.Path, item.Raw, version, err)
			}
			last[r.Path]++
			id := item.Get("id").Str
			if id == "" {
				id = r.ID()
			}
			keepsDigits := strings.Contains(item.Raw, "12345678901234567890") && strings.Contains(item.Raw, "12.50")
			if n := item.Get("data.n").Int(); n != last[r.Path] || ids[id] != n || !keepsDigits {
				t.Fatalf("%s has got %s with the id %s, as its event %d", r.Path, item.Raw, id, last[r.Path])
			}
		}
	}
	for path, n := range last {
		if n != int64(b.written) || len(last) != endpoints {
			t.Fatalf("%s has got %d events of %d, and is one of %d endpoints", path, n, b.written, len(last))
		}
	}
}

func TestG1NoEventIsDroppedForItsVersion(t *testing.T) {
	t.Parallel()
	b := setupVersions(t, contracts[1]+"current_payload_version: v2\n")
	b.add(t, "t0", "old", `{}`)
	b.add(t, "t0", "new", `{"payload_version": "v2"}`)
	b.add(t, "t0", "latest", `{"payload_version": "latest"}`)
	b.add(t, "t0", "early", `{"payload_version": "v3"}`)
	b.Exec(t, `UPDATE cdc_relay.destinations SET expression = 'payload.total > 10' WHERE name = 'old';
		UPDATE cdc_relay.destinations SET expression = 'payload.total.amount > 10' WHERE name = 'new'`)
	write := func(n int, headers, member string) {
		b.Exec(t, `INSERT INTO outbox_events (tenant, event_type, payload, version) VALUES ('t0', 'order.paid', $1, $2)`,
			fmt.Sprintf(`{"n": %d, %s}`, n, member), headers)
	}
	wantEvents := func(name, want string) {
		t.Helper()
		var got []string
		await.Poll(10*time.Second, func() bool {
			got = nil
			for _, body := range b.Bodies("/" + name) {
				got = append(got, gjson.Get(body, "data.n").Raw)
			}
			slices.Sort(got)
			return len(got) >= len(strings.Fields(want))
		})
		if strings.Join(got, " ") != want {
			t.Errorf("%s has got the events %v, want %s", name, got, want)
		}
	}
	relay := b.Start(t)
	write(1, "v2", `"total": {"amount": 12}`)
	write(2, "v2", `"total": {"amount": 5}`)
	write(3, "v1", `"total": 12`) // The filter of new can't judge it.
	write(4, "v2", `"total": 12`) // It isn't what it says, so its conversion fails.
	write(5, "v3", `"price": {"amount": 12}`)
	write(6, "v3", `"price": {"amount": 5}`)
	b.AwaitConfirmed(t)
	wantEvents("latest", "1 2 3 4 5 6")
	wantEvents("old", "1 3")
	b.Says(t, 0, "convert the payload from version v2 to v1", "dlq", "list", "--destination", "old", "--output", "json")
	b.Says(t, 0, "the config lacks its payload version", "dlq", "list", "--state", "PARKED", "--output", "json")

	b.ReplaceConfig(t, contracts[1], contracts[2])
	relay.Reload(t)
	wantEvents("old", "1 3 5")
	wantEvents("new", "1 5")
	wantEvents("early", "1 2 3 4 5 6")
	b.AwaitTrue(t, `SELECT count(*) = 0 FROM cdc_relay.dead_letters WHERE state = 'SCHEDULED'`)
	b.AwaitTrue(t, `SELECT string_agg(payload ->> 'n', ' ' ORDER BY payload ->> 'n') = '3 4' FROM outbox_events
		WHERE processed_at IS NULL`)
}

func TestG9ColumnOfVersionsIsNeverOverlooked(t *testing.T) {
	t.Parallel()
	b := SetupRows(t, "")
	b.Exec(t, `ALTER TABLE outbox_events ADD payload_version text`)
	b.AddConfig(t, contracts[1])
	b.FailsWith(t, `has a column "payload_version" that the config doesn't name`, "run")
	b.ReplaceConfig(t, "tenant: tenant", `tenant: tenant, payload_version: ""`)
	b.Start(t)
	b.AwaitStatus(t, "streaming")
	b.ReplaceConfig(t, `payload_version: ""`, "payload_version: payload_version")
	if code, out, errs := b.Run(t, "reload"); code == 0 || !strings.Contains(out+errs, "columns.payload_version") {
		t.Errorf("reload exits with %d: %s%s", code, out, errs)
	}
}

// The manual names these repairs.
func TestG8WrongConversionAndWrongVersionAreRepaired(t *testing.T) {
	t.Parallel()
	b := setupVersions(t, strings.Replace(contracts[1], ".total.amount", ".total.amount.value", 1))
	b.add(t, "t0", "plain", `{}`)
	b.add(t, "t0", "filtered", `{}`)
	b.Exec(t, `UPDATE cdc_relay.destinations SET expression = 'payload.total > 10' WHERE name = 'filtered'`)
	relay := b.Start(t)
	b.write(t, 2, 1)
	b.AwaitTrue(t, `SELECT count(*) = 2 FROM cdc_relay.dead_letters WHERE state = 'DEAD'`)
	b.ReplaceConfig(t, ".total.amount.value", ".total.amount")
	relay.Reload(t)
	b.MustRun(t, "dlq", "retry", "--all", "--wait", "60s")

	b.Exec(t, `INSERT INTO outbox_events (tenant, event_type, payload, version)
		VALUES ('t0', 'order.paid', '{"total": {"amount": 20}}', 'V2')`)
	b.AwaitTrue(t, `SELECT count(*) = 2 FROM cdc_relay.dead_letters WHERE state = 'SCHEDULED'`)
	b.Exec(t, `UPDATE outbox_events SET version = 'v2' WHERE version = 'V2'`)
	await.For(t, "the correction of both letters, which the relay may have claimed", func() bool {
		b.Run(t, "dlq", "retry", "--state", "PARKED", "--all", "--from-table")
		return len(b.Receiver.Accepted()) == 4
	})
	b.AwaitTrue(t, `SELECT bool_and(processed_at IS NOT NULL) FROM outbox_events`)
	b.AwaitTrue(t, `SELECT NOT EXISTS (SELECT FROM cdc_relay.dead_letters WHERE reason LIKE '%match expression%')`)
	if got := strings.Join(Bodies(b.Receiver.Accepted()), ""); strings.Contains(got, "amount") {
		t.Errorf("a body is not converted: %s", got)
	}
}

func TestG9VersionOnWhichSomethingReliesStays(t *testing.T) {
	t.Parallel()
	b := setupVersions(t, contracts[2]+"current_payload_version: v2\n")
	b.FailsWith(t, "later than current_payload_version",
		"destination", "add", "a", "--tenant", "t0", "--url", "https://a.example", "--set", "payload_version=v3")
	b.MustRun(t, "destination", "add", "pinned", "--tenant", "none", "--url", "https://a.example")
	b.add(t, "t0", "plain", `{}`)
	counts := b.MustRun(t, "catalog", "versions", "--output", "json")
	if got := gjson.Get(counts, "@dig:dynamic_destinations|@ugly").Raw; got != "[1,1,0]" {
		t.Errorf("the versions have %s destinations: %s", got, counts)
	}
	const withoutFirst = "payload_versions: [ { name: v2 }, { name: v3 } ]\n"
	b.Receiver.RespondWith(func(w http.ResponseWriter, _ Request) { w.WriteHeader(http.StatusGone) })
	b.write(t, 1, 1)
	b.RunOnce(t)
	for versions, want := range map[string]string{
		withoutFirst: "v1, on which destination plain relies",
		"payload_versions: [ { name: v1 }, { name: v3 } ]\n":               "v2, on which destination plain relies",
		"payload_versions: [ { name: v1 }, { name: v3 }, { name: v2 } ]\n": "has changed its order",
	} {
		b.Configure(t, versionedRows+versions)
		b.FailsWith(t, want, "run")
	}
	b.Configure(t, versionedRows+withoutFirst)
	b.MustRun(t, "destination", "set", "plain", "--set", "payload_version=v2")
	b.FailsWith(t, "v1, the version of 1 parked, delayed or dead event", "init")
	b.MustRun(t, "dlq", "discard", "--all")
	b.MustRun(t, "init")
}
