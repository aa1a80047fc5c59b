package upgrade

import (
	"net/http"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/kit"
	"github.com/cdc-relay/cdc-relay/test/released"
)

func TestPreviousReleaseSendsCorrectedLetters(t *testing.T) {
	t.Parallel()
	before, r := released.Previous().Program(t), kit.NewReceiver(t)
	i := install(t, "retry: { inline: { attempts: 1 }, schedule: [ 1h ] }\ndestinations:\n"+
		"  - { name: main, url: "+r.URL+", secrets: [ "+kit.Secret+" ], allow_private_networks: true }\n")
	i.run(before, "init")
	r.RespondWith(func(w http.ResponseWriter, request kit.Request) {
		w.WriteHeader(map[string]int{"1": http.StatusGone, "2": http.StatusInternalServerError}[request.Body])
	})
	i.start(before)
	i.Exec(t, `INSERT INTO outbox_events (id, aggregate_id, payload)
		SELECT gen_random_uuid(), md5('order')::uuid, to_jsonb(n) FROM generate_series(1, 3) n`)
	i.await(`string_agg(state, ' ' ORDER BY tx_index) IS NOT DISTINCT FROM 'DEAD SCHEDULED SCHEDULED'
		FROM cdc_relay.dead_letters`)
	r.RespondWith(nil)
	i.run(current, "init")
	i.Exec(t, `UPDATE outbox_events SET payload = to_jsonb(payload::int * 100)`)
	i.run(current, "dlq", "retry", "--all", "--from-table")
	var got string
	for _, request := range r.Accepted() {
		if got += request.Body + " "; !request.IsReplay() {
			t.Errorf("%s is not marked as a replay", request.Body)
		}
	}
	if want := "100 200 300 "; got != want {
		t.Errorf("the receiver has accepted %q, want %q", got, want)
	}
}
