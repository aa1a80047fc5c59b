package growth

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
)

// things are something of which an installation has many, although its work is that of a few.
type things struct {
	name  string
	usual int
	// create creates r.size of them, which are named thing_1 and so on, and returns the sections of the config.
	create func(r *run) string
	// afterInit adds what needs the relay's tables. It may be nil.
	afterInit func(r *run)
	// handle passes the nth event through the first of them, and waits until it is done.
	handle func(r *run, n int)
}

var allThings = []things{
	{name: "schemas", usual: 100, create: createSchemas, handle: writeInto("thing_1.outbox_events")},
	{name: "partitions", usual: 100, create: createPartitions, handle: writeInto("outbox_events")},
	{name: "outboxes", usual: 10, create: createOutboxes, handle: writeInto("thing_1.outbox_events")},
	{name: "partners", usual: 30, create: createPartners, afterInit: fillPartners, handle: postWebhook},
	{
		name: "destinations", usual: 30, create: createDestinations, afterInit: addCustomers,
		handle: writeInto("outbox_events"),
	},
}

const eventsAmongThings = 100

// TestGrowthOfThings handles the same events beside a usual number of things, and beside ten times as many.
func TestGrowthOfThings(t *testing.T) {
	for _, of := range allThings {
		for _, v := range variants[:2] {
			t.Run(of.name+"/"+v.name, func(t *testing.T) {
				t.Parallel()
				small, large := playBoth(t, v, of.usual, of.play)
				for i := range min(len(small), len(large)) {
					compareAmongThings(t, small[i], large[i])
				}
			})
		}
	}
}

func (of things) play(r *run) {
	r.writeConfig(of.create(r))
	r.command("init")
	if of.afterInit != nil {
		of.afterInit(r)
	}
	r.Exec(r.t, `ANALYZE`)
	r.startRelay()
	// After a start, the relay checks each table once or twice. If it never stops, the comparison says so.
	handled := 0
	await.Poll(time.Minute, func() bool {
		handled++
		of.handle(r, handled)
		r.awaitJobs()
		return r.definitionsRead() < 10 && handled > 1
	})
	r.statistics = stale // Another ANALYZE would change the catalog.
	r.measure("events", eventsAmongThings, func() {
		for n := range eventsAmongThings {
			of.handle(r, handled+n+1)
		}
		r.awaitJobs()
	})
	r.measure("status", 0, func() { r.command("status") })
}

// definitionsRead counts how often the columns of a table were looked up since the last phase.
func (r *run) definitionsRead() (calls float64) {
	for statement, c := range r.endPhase() {
		if strings.HasPrefix(statement, "SELECT json_object_agg(a.attname") {
			calls += c.calls
		}
	}
	return calls
}

// byBeginning merges the statements that list the things, and so differ only in their ends.
func byBeginning(costs map[string]*cost) map[string]*cost {
	merged := make(map[string]*cost)
	for statement, c := range costs {
		key := statement[:min(len(statement), 400)]
		if sum := merged[key]; sum != nil {
			sum.calls, sum.rows, sum.buffers = sum.calls+c.calls, sum.rows+c.rows, sum.buffers+c.buffers
			sum.planned, sum.returned = sum.planned+c.planned, sum.returned+c.returned
		} else {
			merged[key] = new(*c)
		}
	}
	return merged
}

// compareAmongThings fails for a statement that runs for each thing, that grows faster than the things, or that each
// event needs and that grows at all.
func compareAmongThings(t *testing.T, small, large phase) {
	small.costs, large.costs = byBeginning(small.costs), byBeginning(large.costs)
	for _, statement := range slices.Sorted(maps.Keys(large.costs)) {
		before, after := small.costs[statement], large.costs[statement]
		if before == nil {
			before = &cost{} // A timer has started it in only one run.
		}
		allowed, few := tolerance*factor, float64(smallCatalog)
		if large.events > 0 && min(before.calls, after.calls) >= large.events && !strings.HasPrefix(statement, lookOrSweep) {
			allowed, few = 2*tolerance, 0
		}
		isChunk := after.returned >= 1000*after.calls // of one pass over many rows
		switch {
		case !isChunk && after.calls > 2*tolerance*before.calls+large.size/4:
			t.Errorf("%s: it runs for each thing: %.0f and %.0f calls\n%s", large.name, before.calls, after.calls,
				statement)
		case before.calls > 0 && after.eachCall() > max(few, allowed*before.eachCall()+catalogBuffers/after.calls):
			t.Errorf("%s: a call has %.0f and %.0f rows, buffers and planned nodes; want at most %.0f times as many\n"+
				"%s\n%.3000s", large.name, before.eachCall(), after.eachCall(), allowed, statement, after.plan)
		case large.events > 0 && strings.Contains(statement, searchOfAPattern):
			t.Errorf("%s: %.0f searches of the catalog, which has not changed\n%s", large.name, after.calls, statement)
		}
	}
	t.Logf("%s: %.0f and %.0f statements, %.0f and %.0f buffers", large.name, small.sum().calls, large.sum().calls,
		small.sum().buffers, large.sum().buffers)
}

// smallCatalog is the cost of a hundred lookups in a few catalogs of a hundred rows. The planner scans these for each
// lookup, and uses their indexes as soon as they have a few more pages.
const smallCatalog = 30_000

// lookOrSweep begins the statement that finds each new inbound event, and that also sweeps all open ones. A probe that
// happens to see a pending event starts sweeps for three seconds, so chance decides the cost of a call.
// TestG13WebhookReadsNoEventsThatAreDeferred checks the looks alone.
const lookOrSweep = "(SELECT false, i.seq,"

// searchOfAPattern is a part of the statements of catalog.Find and catalog.Matches.
const searchOfAPattern = "n.nspname LIKE $1"

func (c *cost) eachCall() float64 { return (c.rows + c.buffers + c.planned) / c.calls }

func (p phase) sum() (all cost) {
	for _, c := range p.costs {
		all.calls, all.buffers = all.calls+c.calls, all.buffers+c.buffers
	}
	return all
}

const outboxColumns = `id uuid DEFAULT gen_random_uuid(), aggregate_type text, aggregate_id text, event_type text,
	tenant text, payload jsonb DEFAULT '{}', created_at timestamptz NOT NULL DEFAULT now(), processed_at timestamptz`

// forEach runs statements, in which %[1]d is the number of a thing.
func (r *run) forEach(statements string) {
	for n := range r.size {
		r.Exec(r.t, fmt.Sprintf(statements, n+1))
	}
}

// listEach returns the items of a YAML list, in which %[1]d is the number of a thing.
func (r *run) listEach(item string) (list string) {
	for n := range r.size {
		list += fmt.Sprintf("\n    - "+item, n+1)
	}
	return list
}

func (r *run) oneDestination() string {
	return fmt.Sprintf("\ndestinations: [ { name: healthy, url: %q, %s } ]\n", r.receiver, signed)
}

// createTenants gives each a delivered event, because the relay skips an empty table.
func (r *run) createTenants() {
	r.forEach(`CREATE SCHEMA thing_%[1]d; CREATE TABLE thing_%[1]d.outbox_events (` + outboxColumns + `, PRIMARY KEY (id));
		INSERT INTO thing_%[1]d.outbox_events (processed_at) VALUES (now())`)
}

func createSchemas(r *run) string {
	r.createTenants()
	return `outboxes: [ { name: tenants, table: "thing_*.outbox_events", tenant: "*", retention: 720h } ]` +
		r.oneDestination()
}

func createOutboxes(r *run) string {
	r.createTenants()
	return "outboxes:" + r.listEach(`{ name: thing_%[1]d, table: thing_%[1]d.outbox_events, retention: 720h }`) +
		r.oneDestination()
}

func createPartitions(r *run) string {
	r.Exec(r.t, `CREATE TABLE outbox_events (`+outboxColumns+`, PRIMARY KEY (id, created_at))
		PARTITION BY RANGE (created_at)`)
	// The first partition is tomorrow's, in case the test passes midnight.
	r.forEach(`CREATE TABLE thing_%[1]d PARTITION OF outbox_events
		FOR VALUES FROM (current_date + 2 - %[1]d) TO (current_date + 3 - %[1]d);
		INSERT INTO thing_%[1]d (created_at, processed_at) VALUES (current_date + 2 - %[1]d, now())`)
	return r.oneDestination()
}

func createDestinations(r *run) string {
	return "outbox: { columns: { tenant: tenant } }\ndestinations_table: { enabled: true }\ndestinations:" +
		r.listEach(`{ name: thing_%[1]d, url: "`+r.receiver+`", match: { event_types: [ thing_%[1]d ] }, `+signed+` }`)
}

func addCustomers(r *run) {
	r.Exec(r.t, `INSERT INTO cdc_relay.destinations (name, tenant, url, secrets, settings)
		SELECT 'customer_' || n, 'thing_' || n, $1, '{whsec_c2VjcmV0}', '{"allow_private_networks": true}'
		FROM generate_series(1, $2::int) n`, r.receiver, r.size)
}

func createPartners(r *run) string {
	r.Exec(r.t, `CREATE FUNCTION apply_webhook(anyelement) RETURNS text LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'`)
	r.Exec(r.t, `CREATE TABLE outbox_events (`+outboxColumns+`, PRIMARY KEY (id))`)
	return "outbox: { table: public.outbox_events }" + r.oneDestination() +
		fmt.Sprintf("inbox:\n  listen: %q\n  processing: { handler: { function: public.apply_webhook } }\n  partners:",
			r.inbox) + r.listEach(`{ name: thing_%[1]d, verify: none, event_id: [ "json:id" ] }`)
}

// fillPartners gives each 80 events that wait for a retry.
func fillPartners(r *run) {
	r.Exec(r.t, `INSERT INTO webhook_inbox (id, partner_name, partner_event_id, payload, status, attempts, next_attempt_at)
		SELECT gen_random_uuid(), 'thing_' || partner, 'old-' || n, '{}', 'PENDING', 1, now() + interval '1 hour'
		FROM generate_series(1, 80) n, generate_series(1, $1::int) partner`, r.size)
}

func writeInto(table string) func(*run, int) {
	return func(r *run, _ int) {
		since := r.text(`SELECT now()`)
		r.Exec(r.t, `INSERT INTO `+table+` (event_type, tenant, payload) VALUES ('thing_1', 'thing_1', '{}')`)
		r.awaitSQL(`NOT EXISTS (SELECT FROM ` + table + ` WHERE created_at BETWEEN '` + since + `' AND now()
			AND processed_at IS NULL)`)
	}
}

func postWebhook(r *run, n int) {
	r.request(http.MethodPost, r.inbox+"/webhooks/thing_1", "", fmt.Sprintf(`{"id": "new-%d"}`, n))
	r.awaitSQL(`status = 'PROCESSED' FROM webhook_inbox WHERE partner_name = 'thing_1' AND partner_event_id = $1`,
		fmt.Sprint("new-", n))
	writeInto("outbox_events")(r, n) // awaitJobs needs a change of the outbox.
}
