package inbox

import (
	"context"
	"errors"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/test/database"
)

func inLatin1(t *testing.T) *processorFixture {
	t.Helper()
	db := database.Encoded(t, "LATIN1")
	db.URL += "&client_encoding=UTF8"
	return newProcessorFixtureIn(t, db)
}

func TestFailureOutsideTheDatabasesEncodingIsRecorded(t *testing.T) {
	t.Parallel()
	w := inLatin1(t)
	w.store(t, "1", "paid", "", `{}`)
	w.run(t, func(o *ProcessorOptions) {
		o.Handler = handler(func(context.Context, pgx.Tx, Event) (Answer, error) {
			return Answer{}, errors.New("declined ✗")
		})
	})
	w.awaitIdle(t, "1")
	wantRow(t, w.Database, `SELECT (strpos(history::text, 'declined <U+2717>') > 0)::text FROM webhook_inbox`, "true")
}

func TestWebhookOutsideTheDatabasesEncodingIsKept(t *testing.T) {
	t.Parallel()
	w := inLatin1(t)
	receiver, err := NewReceiver(Options{Database: w.pool, Tables: w.tables, Partners: []Partner{unverified}})
	if err != nil {
		t.Fatal(err)
	}
	for id, body := range map[string]string{"outside": `{"name":"é✗😀"}`, "inside": `{"name":"é"}`} {
		request, response := httptest.NewRequest("POST", "/webhooks/p", strings.NewReader(body)), httptest.NewRecorder()
		request.Header.Set("Id", id)
		receiver.ServeHTTP(response, request)
		wants(t, response, 200, "")
	}
	w.run(t, func(o *ProcessorOptions) {
		o.Handler = handler(func(context.Context, pgx.Tx, Event) (Answer, error) { return Answer{Verdict: Applied}, nil })
	})
	w.awaitStatus(t, "inside", "PROCESSED APPLIED")
	w.awaitStatus(t, "outside", "QUARANTINED")
	wantRow(t, w.Database, `SELECT payload #>> '{}' FROM webhook_inbox WHERE partner_event_id = 'outside'`,
		`{"name":"\u00e9\u2717\ud83d\ude00"}`)
}
