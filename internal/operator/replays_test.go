package operator_test

import (
	"fmt"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/store/replay"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
	"github.com/cdc-relay/cdc-relay/test/database/operated"
)

func TestPlanOmitsDisabledDestinations(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	id := i.Insert(t, "x", 1, "a")[0]
	i.Exec(t, `INSERT INTO cdc_relay.destinations (name, url, state)
		VALUES ('on', 'https://a.example', 'ACTIVE'), ('off', 'https://a.example', 'DISABLED')`)
	i.Exec(t, `INSERT INTO cdc_relay.deliveries (outbox_id, destination, destination_id, commit_lsn, tx_index,
		delivered_at, attempts, system_id) SELECT $1, name, id, '0/1000', 0, now(), 1, 1 FROM cdc_relay.destinations`, id)
	p, err := operated.New(t, i).Replays.Plan(t.Context(), replay.Request{FromLSN: "0/1000"})
	want := replay.Exception{Count: 1, Reason: "destination off is disabled"}
	if err != nil || p.Total != 1 || len(p.Counts) != 1 || len(p.Impossible) != 1 || p.Impossible[0] != want {
		t.Errorf("the plan is %+v, %v; want one delivery and %v", p, err, want)
	}
}

func TestLargeReplayHasAnEstimate(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	i.Exec(t, `INSERT INTO cdc_relay.deliveries (outbox_id, destination, commit_lsn, tx_index, delivered_at, attempts)
		SELECT gen_random_uuid(), 'one', '0/1000', n, now(), 1 FROM generate_series(1, 140000) n`)
	got := operated.New(t, i).Replays.Estimate(t.Context(), replay.Request{FromLSN: "0/1000"})
	var n int
	if _, err := fmt.Sscanf(got, "about %d deliveries", &n); err != nil || n < 120_000 || n > 160_000 || n%10_000 != 0 {
		t.Errorf("the estimate of 140000 deliveries is %q", got)
	}
}
