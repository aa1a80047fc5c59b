package portal_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/web/portal/account"
)

// addReceipts completes the entries of the log as if each row had been sent as it is now.
func (f *fixture) addReceipts() {
	f.Exec(f.t, `INSERT INTO cdc_relay.delivery_targets VALUES (1, 'https://acme.example/', 'payload', false, '', '', '');
		UPDATE cdc_relay.deliveries d SET target_id = 1, body_sha256 = sha256(convert_to(o.payload::text, 'UTF8')),
			event_type = o.event_type, tenant = o.tenant FROM outbox_events o WHERE o.id::text = d.outbox_id`)
}

func (f *fixture) changeRow(index int, assignments string) {
	f.Exec(f.t, `UPDATE outbox_events SET `+assignments+`
		WHERE id::text = (SELECT outbox_id FROM cdc_relay.deliveries WHERE tx_index = $1)`, index)
}

func TestCustomerSeesOnlyWhatWasSent(t *testing.T) {
	f := newFixture(t)
	path := f.endpoint("a", "acme", "{}")
	f.Exec(t, `UPDATE cdc_relay.destinations SET event_types = '{order.paid}'`)
	for index := range 3 {
		f.delivered("a", index)
	}
	f.addReceipts()
	f.delivered("a", 3)
	f.changeRow(1, `payload = '{"score": "hush"}', event_type = 'hush.scored'`)
	f.Exec(t, `DELETE FROM outbox_events WHERE id::text = (SELECT outbox_id FROM cdc_relay.deliveries WHERE tx_index = 2)`)
	f.changeRow(3, `payload = '{"score": "hush"}'`)
	for id, want := range map[string]operator.ContentState{
		"1-1-0": operator.ContentSent, "1-1-1": operator.ContentChanged, "1-1-2": operator.ContentGone,
		"1-1-3": operator.ContentNotRecorded,
	} {
		d, isSent := result[account.DeliveryDetail](f, "GET "+path+"/deliveries/"+id), want == operator.ContentSent
		if d.Content != want || (d.Body != nil) != isSent || (d.Payload != nil) != isSent || d.EventType == "hush.scored" ||
			isSent && *d.Body != `{"total": 12.50}` {
			t.Errorf("%s is %+v, want the content %s", id, d, want)
		}
	}
	f.call(f.acme, "POST "+path+"/deliveries/1-1-1/resend", http.StatusConflict)
	for _, view := range []string{"/deliveries", "/receipts?bodies=true", "/receipts?bodies=true&format=jsonl"} {
		if text := f.call(f.acme, "GET "+path+view, http.StatusOK); strings.Contains(text, "hush") ||
			strings.Count(text, "1-1-") != 4 {
			t.Errorf("%s shows %s", view, text)
		}
	}

	// What the endpoint has received stays its own, whatever it subscribes to now.
	f.Exec(t, `UPDATE cdc_relay.destinations SET event_types = '{order.shipped}'`)
	f.call(f.acme, "POST "+path+"/deliveries/1-1-0/resend", http.StatusOK)
}

func TestExportHasOnlyTheEndpointsReceipts(t *testing.T) {
	f := newFixture(t)
	own, other := f.endpoint("internal-name", "acme", "{}"), f.endpoint("b", "bolt", "{}")
	f.delivered("internal-name", 1)
	f.delivered("b", 2)
	f.addReceipts()
	if text := f.call(f.acme, "GET "+own+"/receipts", http.StatusOK); strings.Count(text, "\n") != 2 ||
		!strings.Contains(text, "1-1-1-") || strings.Contains(text, "internal-name") {
		t.Errorf("the export is %s", text)
	}
	f.call(f.acme, "GET "+other+"/receipts", http.StatusNotFound)
	for _, query := range []string{"format=xlsx", "bodies=some", "tenant=bolt", "since=today", "event_id=%00"} {
		f.call(f.acme, "GET "+own+"/receipts?"+query, http.StatusBadRequest)
	}
}

// stalledClient takes nothing of a response until it is released.
type stalledClient struct {
	*httptest.ResponseRecorder
	stalled, released chan struct{}
}

func (c stalledClient) Write(part []byte) (int, error) {
	select {
	case c.stalled <- struct{}{}:
	case <-c.released:
	}
	<-c.released
	return c.ResponseRecorder.Write(part)
}

func TestStalledExportHoldsNeitherTurnNorLock(t *testing.T) {
	f := newFixture(t)
	path := f.endpoint("a", "acme", "{}")
	f.Exec(t, `INSERT INTO cdc_relay.deliveries (outbox_id, destination, destination_id, commit_lsn, tx_index,
		delivered_at, attempts) SELECT n, name, id, '0/1', n, now(), 1
		FROM cdc_relay.destinations, generate_series(1, 3000) n`)
	client, done := stalledClient{httptest.NewRecorder(), make(chan struct{}), make(chan struct{})}, make(chan struct{})
	request := httptest.NewRequest("GET", "/api/v1/portal"+path+"/receipts", nil)
	request.Header.Set("Authorization", "Bearer "+f.acme)
	go func() {
		defer close(done)
		f.handler.ServeHTTP(client, request)
	}()
	<-client.stalled
	f.Exec(t, `BEGIN; LOCK cdc_relay.deliveries NOWAIT; COMMIT`)
	f.call(f.acme, "GET /endpoints", http.StatusOK)
	f.call(f.acme, "GET "+path+"/receipts", http.StatusTooManyRequests)
	close(client.released)
	<-done
	if text := client.Body.String(); strings.Count(text, "\n") != 3001 || !strings.HasSuffix(text, ",3000\n") {
		t.Errorf("the export ends with %s", text[len(text)-200:])
	}
	f.call(f.acme, "GET "+path+"/receipts", http.StatusOK)
}
