package delivery

import (
	"fmt"
	"testing"

	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
)

func TestImportPassesADeepFilterWithoutADeadLetter(t *testing.T) {
	long.Test(t)
	t.Parallel()
	var filter match.Filter
	for n := range 5 {
		zero := match.Condition{Field: fmt.Sprint("a.b.c.d.e", n), Values: []string{"0"}}
		filter.Conditions = append(filter.Conditions, zero)
	}
	b := SetupRows(t, "")
	b.AddCustomer(t, "acme", "hooks")
	b.Exec(t, `UPDATE cdc_relay.destinations SET expression = $1`, filter.Expression())
	b.Exec(t, `INSERT INTO outbox_events (id, tenant, payload) SELECT gen_random_uuid(), 'acme',
		format('{"a": {"b": {"c": {"d": {"e0": 0, "e1": 0, "e2": 0, "e3": 0, "e4": %s}}}}}', n % 1000)::jsonb
		FROM generate_series(1, 200000) n`)
	b.MustRun(t, "run", "--until-drained", "--max", "5m")
	letters := database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.dead_letters WHERE state = 'DEAD'`)
	if got := len(b.Receiver.Requests()); got != 200 || letters > 0 {
		t.Errorf("%d events and %d dead letters, want 200 and none", got, letters)
	}
}

func TestG2RetryEvaluatesAnExpressionThatHasFailed(t *testing.T) {
	t.Parallel()
	b := SetupRows(t, "")
	b.AddCustomer(t, "acme", "hooks")
	b.Exec(t, `UPDATE cdc_relay.destinations SET expression = 'payload.total > 10'`)
	b.Start(t)
	b.Exec(t, `INSERT INTO outbox_events (id, tenant, aggregate_id, payload)
		SELECT lpad(n::text, 32, '0')::uuid, 'acme', md5('order')::uuid, jsonb_build_object('total', n::text)
		FROM unnest('{5,20,30,40}'::int[]) n`)
	b.AwaitLetters(t, "DEAD DEAD DEAD DEAD")
	b.WantExit(t, "dlq retry --all", 1)
	b.AwaitLetters(t, "DEAD DEAD DEAD DEAD")

	b.Exec(t, `UPDATE cdc_relay.destinations SET expression = 'int(payload.total) in [20, 40]'`)
	b.AwaitConfirmed(t)
	b.Run(t, "dlq", "retry", "--all")
	b.AwaitLetters(t, "DISCARDED DELIVERED DISCARDED DELIVERED")
	b.Run(t, "dlq", "retry", "--all", "--state", "DISCARDED")
	b.AwaitLetters(t, "DISCARDED DELIVERED DISCARDED DELIVERED")
	b.WantAccepted(t, `{"total": "20"}`, `{"total": "40"}`)
}
