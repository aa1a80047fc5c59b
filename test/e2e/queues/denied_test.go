package queues

import (
	"fmt"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/brokers"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// deniable is a relay that publishes to a Redis whose ACL the test changes. It has delivered the types created and
// paid, and was restarted since. Its schedule outlasts the 30 s after which few events show an outage.
type deniable struct {
	*Testbed
	redis *brokers.Redis
}

func setupDeniable(t *testing.T, stream string) deniable {
	t.Helper()
	d := deniable{Setup(t, ""), brokers.UseRedis(t)}
	d.allow(t, "*")
	d.Exec(t, SerialOutbox)
	d.Configure(t, fmt.Sprintf(`outbox: { table: outbox_events }
destinations:
  - { name: orders, kind: redis, url: "redis://relay:secret@%s/0?stream=%s", allow_private_networks: true }
retry: { inline: { attempts: 1 }, schedule: [ 11s, 11s, 11s, 1s ] }
circuit_breaker: { pause: 1s }
`, d.redis.Address(), stream))
	d.MustRun(t, "init")
	d.commit(t, "0", "created", "paid")
	d.Drain(t)
	d.Start(t)
	return d
}

func (d deniable) allow(t *testing.T, keys string) {
	t.Helper()
	brokers.Require(t, d.redis.Do("ACL", "SETUSER", "relay", "reset", "on", ">secret", "~"+keys, "+@all").Err())
}

func (d deniable) commit(t *testing.T, aggregate string, types ...string) {
	t.Helper()
	d.Exec(t, `INSERT INTO outbox_events (aggregate_id, event_type, payload) SELECT $1, unnest($2::text[]), '{}'`,
		aggregate, types)
}

const countDead = `SELECT count(*) FROM cdc_relay.dead_letters WHERE state = 'DEAD'`

func TestG1BrokerThatDeniesEveryRouteIsAnOutage(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stream string
		orders [][]string
	}{
		"one type":             {"orders.{event_type}", [][]string{{"created"}, {"created", "created"}}},
		"a stream for each":    {"orders.{aggregate_id}", [][]string{{"created"}, {"created"}}},
		"two refused types":    {"orders.{event_type}", [][]string{{"created", "paid"}, {"paid"}}},
		"a single event alone": {"orders.{event_type}", [][]string{{"paid"}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := setupDeniable(t, c.stream)
			d.allow(t, "other.*")
			for i, types := range c.orders {
				d.commit(t, fmt.Sprint(i+1), types...)
			}
			for attempts := range 6 { // one more than the schedule has
				d.AwaitTrue(t, fmt.Sprintf(`SELECT count(*) > 0 FROM cdc_relay.dead_letters
					WHERE attempt_count > %d OR state = 'DEAD'`, attempts))
			}
			if dead := database.One[int](t, d.Database, countDead); dead > 0 {
				t.Fatalf("%d events are dead after their schedule, want none", dead)
			}
			d.AwaitStatus(t, "down")
			d.allow(t, "*")
			d.AwaitTrue(t, `SELECT bool_and(processed_at IS NOT NULL) FROM outbox_events`)
		})
	}
}

func TestRemovedRouteIsNoOutage(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		commit  func(*testing.T, deniable)
		letters string
	}{
		"another type waits":  {func(t *testing.T, d deniable) { d.commit(t, "1", "created", "paid") }, "DEAD DELIVERED"},
		"type has never been": {func(t *testing.T, d deniable) { d.commit(t, "1", "refunded") }, "DEAD"},
		"another one succeeds": {func(t *testing.T, d deniable) {
			d.commit(t, "1", "created")
			d.AwaitLetters(t, "SCHEDULED")
			d.commit(t, "2", "paid")
		}, "DEAD"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := setupDeniable(t, "orders.{event_type}")
			d.allow(t, "orders.paid")
			c.commit(t, d)
			d.AwaitLetters(t, c.letters)
		})
	}
}
