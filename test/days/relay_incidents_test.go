package days

import (
	"net/http"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// incident happens once, during a site's usual load.
type incident struct {
	name   string
	config string
	// isStreamed makes the server send a transaction of some size before its commit, as a busy one does.
	isStreamed bool
	happen     func(*relay)
}

var incidents = []incident{
	{name: "burst", happen: func(d *relay) { d.commit(d.burst) }},
	{name: "outage", happen: (*relay).outage},
	{name: "deploy", happen: (*relay).deploy},
	{name: "restart", config: "delivery_log: { enabled: false }\n", happen: (*relay).restartInABurst},
	{name: "recovery", happen: (*relay).recovery},
}

// largeTransactions happen beside an archive, which is slow. The figures are those of the other destination.
var largeTransactions = []incident{
	{name: "import", isStreamed: true, happen: (*relay).importDocuments},
	{name: "open-job", isStreamed: true, happen: (*relay).openJob},
}

func (d *relay) outage() {
	d.receiver.fail(http.StatusBadGateway)
	d.commit(d.burst)
	<-time.After(outageLasts)
	d.receiver.repair()
}

func (d *relay) deploy() {
	standby := d.start("standing by")
	d.awaitTrue(`SELECT count(*) = 2 FROM cdc_relay.instances`)
	d.stop(d.leader)
	d.leader = standby
}

func (d *relay) restartInABurst() {
	d.commit(d.burst)
	<-time.After(3 * time.Second)
	d.stop(d.leader)
	d.leader = d.start(streaming)
}

// recovery has a receiver reject events for good, and retries the dead letters after its repair.
func (d *relay) recovery() {
	d.commitRejected()
	d.restartClocksOfDead()
	d.run("dlq retry --all --detach")
}

// commitRejected commits a burst that becomes dead letters.
func (d *relay) commitRejected() {
	d.receiver.fail(http.StatusGone)
	d.commit(d.burst)
	await.For(d.t, "the dead letters", func() bool { return d.count("DEAD") >= d.burst*d.copies() })
	d.receiver.repair()
	d.awaitSettled()
	await.For(d.t, "the outcomes of the parked events", func() bool { return d.count("SCHEDULED") == 0 })
}

// restartClocksOfDead lets the wait of each dead letter count from now. Until its retry, it has waited for the
// operator.
func (d *relay) restartClocksOfDead() {
	dead := database.One[[]int](d.t, d.db, `SELECT array_agg((convert_from(payload, 'UTF8')::jsonb ->> 'n')::int)
		FROM cdc_relay.dead_letters WHERE state = 'DEAD'`)
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range dead {
		d.committed[n] = time.Now()
	}
}

// importDocuments commits 80 MB at once.
func (d *relay) importDocuments() { d.insertDocuments(d.db.Conn, 10_000) }

// openJob leaves a transaction with 12 MB of events open, while 40 MB of others are committed.
func (d *relay) openJob() {
	job := d.db.Connect(d.t)
	if _, err := job.Exec(d.t.Context(), "BEGIN"); err != nil {
		d.t.Fatal(err)
	}
	d.insertDocuments(job, 1500)
	for range 100 {
		d.insertDocuments(d.db.Conn, 50)
	}
}

// insertDocuments inserts events of 8 kB for the archive.
func (d *relay) insertDocuments(conn *pgx.Conn, events int) {
	_, err := conn.Exec(d.t.Context(), `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, event_type, payload)
		SELECT gen_random_uuid(), 'document', gen_random_uuid(), 'document.filed',
			(SELECT to_jsonb(string_agg(md5(n::text), '')) FROM generate_series(1, 250) n)
		FROM generate_series(1, $1)`, events)
	if err != nil {
		d.t.Fatal(err)
	}
}
