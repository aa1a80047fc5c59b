package stream

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/kit"
)

// TestDatabaseWithSingleByteEncoding expects messages to be converted as rows are. A byte that the encoding doesn't
// define makes its event a dead letter; in a row, it first stops the slot.
func TestDatabaseWithSingleByteEncoding(t *testing.T) {
	t.Parallel()
	b := &Testbed{Database: database.Encoded(t, "WIN1252"), Receiver: NewReceiver(t)}
	b.Configure(t, b.Destination("main", b.Receiver.URL)+TableAndMessages)
	b.MustRun(t, "init")
	b.Start(t)
	b.Exec(t, `SELECT cdc_relay.emit('x', E'"12 \x80"'), cdc_relay.emit('x', E'"\x81"')`)
	b.AwaitConfirmed(t)
	if got := b.Receiver.Requests(); len(got) != 1 || got[0].Body != `"12 €"` {
		t.Fatalf("the receiver has %v, want one event in UTF-8", got)
	}
	b.Exec(t, `INSERT INTO outbox_events (id, payload) VALUES (gen_random_uuid(), E'"\x81"')`)
	b.InsertNumbers(t, 1, 2)
	b.AwaitStatus(t, "0x81", "cdc-relay init --new-slot")
	b.MustRun(t, "init", "--new-slot", "--yes")
	WantNumbers(t, b.Receiver.Await(3)[1:], 1, 2)
	b.AwaitStatus(t, "2 dead letters")
}

// TestG6TextOutsideTheDatabasesEncodingHoldsNoWAL has a response, and a message's type, that LATIN1 lacks.
func TestG6TextOutsideTheDatabasesEncodingHoldsNoWAL(t *testing.T) {
	t.Parallel()
	b := &Testbed{Database: database.Encoded(t, "LATIN1"), Receiver: NewReceiver(t)}
	b.Receiver.RespondWith(func(w http.ResponseWriter, r kit.Request) {
		if r.Body == "1" {
			w.WriteHeader(http.StatusBadRequest)
		}
		_, _ = io.WriteString(w, "declined ✗")
	})
	b.Configure(t, b.Destination("main", b.Receiver.URL)+TableAndMessages+"delivery_log: {responses: true}\n")
	b.MustRun(t, "init")
	b.Start(t)
	b.InsertNumbers(t, 1, 1)
	b.Exec(t, `SELECT cdc_relay.emit('payé', '2'), pg_logical_emit_message(true, 'outbox', $1::bytea)`,
		[]byte(`{"id": "by-hand", "event_type": "✗", "payload": 3}`))
	b.AwaitConfirmed(t)
	if out := b.MustRun(t, "dlq", "show", "1"); !strings.Contains(out, "declined <U+2717>") {
		t.Errorf("the letter lacks its response:\n%s", out)
	}
	out := b.MustRun(t, "delivery", "list")
	if !strings.Contains(out, "payé") || !strings.Contains(out, "<U+2717>") {
		t.Errorf("want one type as it is, and one escaped:\n%s", out)
	}
}
