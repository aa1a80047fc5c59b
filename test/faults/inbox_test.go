package faults

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/test/database"
)

// handlerConfig continues inboxConfig. An attempt whose connection breaks counts, so an event has one for each fault.
var handlerConfig = "  processing: { handler: { function: public.apply_webhook }, schedule: [ 1ms" +
	strings.Repeat(", 1ms", faultsPerRun-1) + " ] }\n"

// createHandler creates a function that records its calls, and fails for the entities in the table broken.
const createHandler = `
	CREATE TABLE effects (n serial, id text, entity text);
	CREATE TABLE broken AS SELECT 'b' AS entity;
	CREATE FUNCTION apply_webhook(e webhook_inbox) RETURNS text LANGUAGE plpgsql AS $$
	BEGIN
		INSERT INTO effects (id, entity) VALUES (e.partner_event_id, e.entity_key);
		IF e.entity_key IN (TABLE broken) THEN RAISE 'the entity is broken'; END IF;
		RETURN NULL;
	END $$`

func playInbox(r *run) {
	r.Exec(r.t, createHandler)
	r.arm()
	r.startRelay()
	for _, id := range []string{"a1", "a2", "a1", "b1", "a3"} {
		r.postWebhook(id)
	}
	r.awaitSQL(`bool_and(status = CASE entity_key WHEN 'b' THEN 'QUARANTINED' ELSE 'PROCESSED' END) FROM webhook_inbox`)
	r.Exec(r.t, `DELETE FROM broken`)
	r.command("inbox", "retry", "--all")
	r.awaitSQL(`bool_and(status = 'PROCESSED') FROM webhook_inbox`)
	const want = "a1 a2 a3 b1"
	got := database.One[string](r.t, r.Database, `SELECT string_agg(id, ' ' ORDER BY entity, n) FROM effects`)
	if got != want {
		r.t.Fatalf("the handler has applied %q, want %q", got, want)
	}
}

var partnerClient = http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}

// postWebhook sends a webhook as a partner does: until it is accepted. The first letter of its id is its entity.
func (r *run) postWebhook(id string) {
	r.t.Helper()
	body := fmt.Sprintf(`{"id": %q, "entity": %q}`, id, id[:1])
	var rejectedAt time.Time
	r.await("the inbox accepts "+id, func() bool {
		if time.Since(rejectedAt) < 100*time.Millisecond {
			return false
		}
		response, err := partnerClient.Post("http://"+r.inbox+"/webhooks/shop", "application/json", strings.NewReader(body))
		rejectedAt = time.Now()
		if err != nil {
			return false
		}
		response.Body.Close()
		if response.StatusCode/100 == 4 {
			r.t.Fatalf("webhook %s got the status %d, after which a partner gives up", id, response.StatusCode)
		}
		return response.StatusCode == http.StatusOK
	})
}
