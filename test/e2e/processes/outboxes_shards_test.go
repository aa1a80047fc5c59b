package processes

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
)

const (
	ordersOutbox  = "outboxes: [ { name: orders, table: orders } ]\n"
	createRefunds = `CREATE TABLE refunds (LIKE orders INCLUDING ALL)`
)

// MustRun runs a command, and requires exit code 0.
// insertRefunds writes enough aggregates that each shard gets some.
func insertRefunds(t *testing.T, b *Testbed) {
	t.Helper()
	b.Exec(t, `INSERT INTO refunds (id, aggregate_id, payload)
		SELECT gen_random_uuid(), gen_random_uuid(), '{}' FROM generate_series(1, 50)`)
}

// awaitEachOnce waits for a number of events, and requires that none has arrived twice.
func awaitEachOnce(t *testing.T, b *Testbed, events int) {
	t.Helper()
	await.For(t, "all events to arrive", func() bool { return Distinct(b.Receiver.Accepted()) == events })
	b.AwaitAllConfirmed(t)
	if requests := len(b.Receiver.Requests()); requests != events {
		t.Errorf("got %d requests for %d events", requests, events)
	}
}

func TestShardsStreamNewOutboxOfPublicationForAllTables(t *testing.T) {
	t.Parallel()
	b := Setup(t, ordersOutbox)
	b.ReplaceConfig(t, "publication:", "shards: 2, publication:")
	b.Exec(t, `CREATE PUBLICATION `+b.Name+` FOR ALL TABLES WITH (publish = 'insert', publish_via_partition_root = true)`)
	b.MustRun(t, "init")
	b.Exec(t, createRefunds)
	insertRefunds(t, b)
	b.ReplaceConfig(t, "outboxes: [ ", "outboxes: [ { name: refunds, table: refunds }, ")
	b.Start(t)
	awaitEachOnce(t, b, 50)
	insertRefunds(t, b)
	awaitEachOnce(t, b, 100)
	await.For(t, "the backlog to be finished, as a reshard requires", func() bool {
		return database.One[bool](t, b.Database, `SELECT bool_and(finished_at IS NOT NULL) FROM cdc_relay.slot_state`)
	})

	b.MustRun(t, "reshard", "1")
	insertRefunds(t, b)
	awaitEachOnce(t, b, 150)
}

// The publication of an added shard is created with the new table, while the older publications still lack it.
func TestReshardBeforeNewOutboxIsPublished(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for _, from := range []string{"1", "2"} {
		t.Run("from "+from+" to 3", func(t *testing.T) {
			t.Parallel()
			b := Setup(t, ordersOutbox)
			b.ReplaceConfig(t, "publication:", "shards: "+from+", publication:")
			b.MustRun(t, "init")
			b.Exec(t, createRefunds)
			insertRefunds(t, b)
			b.ReplaceConfig(t, "outboxes: [ ", "outboxes: [ { name: refunds, table: refunds }, ")
			b.MustRun(t, "reshard", "3")
			insertRefunds(t, b)
			b.Start(t)
			awaitEachOnce(t, b, 100)
			insertRefunds(t, b)
			awaitEachOnce(t, b, 150)
		})
	}
}
