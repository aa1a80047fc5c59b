package e2e

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

const (
	ordersOutbox  = "outboxes: [ { name: orders, table: orders } ]\n"
	createRefunds = `CREATE TABLE refunds (LIKE orders INCLUDING ALL)`
)

// mustRun runs a command, and requires exit code 0.
// insertRefunds writes enough aggregates that each shard gets some.
func (b *testbed) insertRefunds(t *testing.T) {
	t.Helper()
	b.Exec(t, `INSERT INTO refunds (id, aggregate_id, payload)
		SELECT gen_random_uuid(), gen_random_uuid(), '{}' FROM generate_series(1, 50)`)
}

// awaitEachOnce waits for a number of events, and requires that none has arrived twice.
func (b *testbed) awaitEachOnce(t *testing.T, events int) {
	t.Helper()
	await.For(t, "all events to arrive", func() bool { return distinct(b.receiver.accepted()) == events })
	b.awaitAllConfirmed(t)
	if requests := len(b.receiver.requests()); requests != events {
		t.Errorf("got %d requests for %d events", requests, events)
	}
}

func TestShardsStreamNewOutboxOfPublicationForAllTables(t *testing.T) {
	t.Parallel()
	b := setup(t, ordersOutbox)
	b.replaceConfig(t, "publication:", "shards: 2, publication:")
	b.Exec(t, `CREATE PUBLICATION `+b.Name+` FOR ALL TABLES WITH (publish = 'insert', publish_via_partition_root = true)`)
	b.mustRun(t, "init")
	b.Exec(t, createRefunds)
	b.insertRefunds(t)
	b.replaceConfig(t, "outboxes: [ ", "outboxes: [ { name: refunds, table: refunds }, ")
	b.start(t)
	b.awaitEachOnce(t, 50)
	b.insertRefunds(t)
	b.awaitEachOnce(t, 100)
	await.For(t, "the backlog to be finished, as a reshard requires", func() bool {
		return database.One[bool](t, b.Database, `SELECT bool_and(finished_at IS NOT NULL) FROM cdc_relay.slot_state`)
	})

	b.mustRun(t, "reshard", "1")
	b.insertRefunds(t)
	b.awaitEachOnce(t, 150)
}

// The publication of an added shard is created with the new table, while the older publications still lack it.
func TestReshardBeforeNewOutboxIsPublished(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for _, from := range []string{"1", "2"} {
		t.Run("from "+from+" to 3", func(t *testing.T) {
			t.Parallel()
			b := setup(t, ordersOutbox)
			b.replaceConfig(t, "publication:", "shards: "+from+", publication:")
			b.mustRun(t, "init")
			b.Exec(t, createRefunds)
			b.insertRefunds(t)
			b.replaceConfig(t, "outboxes: [ ", "outboxes: [ { name: refunds, table: refunds }, ")
			b.mustRun(t, "reshard", "3")
			b.insertRefunds(t)
			b.start(t)
			b.awaitEachOnce(t, 100)
			b.insertRefunds(t)
			b.awaitEachOnce(t, 150)
		})
	}
}
