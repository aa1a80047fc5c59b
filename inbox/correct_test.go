package inbox

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
	"github.com/cdc-relay/cdc-relay/test/database"
)

var unverified = Partner{Name: "p", Preset: "generic", Verify: "none", EventID: []string{"header:Id"}}

func (d *fixture) manager() *Manager { return NewManager(d.receiver.o.Database, testTables) }

// only returns the one stored event.
func (d *fixture) only(t *testing.T) Stored {
	t.Helper()
	e, err := d.manager().Get(t.Context(), database.One[string](t, d.Database, `SELECT id::text FROM webhook_inbox`))
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func (d *fixture) correct(t *testing.T, document string) {
	t.Helper()
	if _, err := d.manager().Correct(t.Context(), d.only(t).ID, []byte(document)); err != nil {
		t.Fatal(err)
	}
}

func TestCorrectionKeepsTheOriginalAndRecognizesItsRepeat(t *testing.T) {
	t.Parallel()
	d := newFixture(t, unverified)
	const sent = `{"total":"12,50"}`
	wants(t, d.ask("POST", "/webhooks/p", sent, "Id", "1"), 200, "")
	d.correct(t, `{"total": 12}`)
	d.correct(t, `{"total":12.50}`)
	wants(t, d.ask("POST", "/webhooks/p", sent, "Id", "1"), 200, "")
	e := d.only(t)
	if string(e.Payload) != `{"total": 12.50}` || e.CorrectedAt == nil || e.ChangedBySQL ||
		e.Original == nil || string(e.Original.Payload) != `{"total": "12,50"}` ||
		strings.Contains(string(e.Headers), "Cdc-Relay") {
		t.Errorf("the corrected event is %+v, with the headers %s", e, e.Headers)
	}
	if e.DuplicateCount != 1 || e.Flagged != "" || len(e.Variants) > 0 {
		t.Errorf("the repeat is no plain duplicate: %+v", e)
	}
	wantRow(t, d.Database, `SELECT convert_from(body, 'UTF8') FROM cdc_relay.inbox_variants`, sent)
	for i := range maxVariants + 1 {
		wants(t, d.ask("POST", "/webhooks/p", fmt.Sprint(i), "Id", "1"), 200, "")
	}
	if got := len(d.only(t).Variants); got != maxVariants {
		t.Errorf("%d variants are kept beside the original", got)
	}
}

func TestCorrectedSubjectMakesNoNewEventOfARepeat(t *testing.T) {
	t.Parallel()
	d := newFixture(t, unverified)
	d.receiver.partners["p"].preset.subject = "json:subject"
	wants(t, d.ask("POST", "/webhooks/p", `{"subject": "a", "try": 1}`, "Id", "1"), 200, "")
	d.correct(t, `{"subject": "b"}`)
	wants(t, d.ask("POST", "/webhooks/p", `{"subject": "a", "try": 2}`, "Id", "1"), 200, "")
	wantRow(t, d.Database, `SELECT count(*)::text FROM webhook_inbox`, "1")
}

func TestOriginalRequestCarriesTheCorrectionWithTheSecretThatVerified(t *testing.T) {
	t.Parallel()
	hub := Partner{Name: "hub", Preset: "github", Secrets: []string{"new", "old"}}
	d := newFixture(t, hub)
	scheme, _ := hub.scheme()
	signer, err := signature.NewResigner(scheme, "old")
	if err != nil {
		t.Fatal(err)
	}
	const form, corrected = `payload=%7B%7D`, `{"fixed": true}`
	signed := signer.Sign(signature.Message{Header: http.Header{}, Body: []byte(form)}).Get(scheme.Header)
	wants(t, d.ask("POST", "/webhooks/hub", form, scheme.Header, signed, "X-GitHub-Delivery", "1",
		"Content-Type", "application/x-www-form-urlencoded"), 200, "")
	if wasForm, err := d.manager().Correct(t.Context(), d.only(t).ID, []byte(corrected)); !wasForm || err != nil {
		t.Fatalf("the correction of a form returns %t, %v", wasForm, err)
	}
	got := d.forward(t, HTTPHandlerOptions{Original: true, Partners: []Partner{hub}, Headers: []string{"Cdc-Relay-*"}})
	want := signer.Sign(signature.Message{Header: http.Header{}, Body: []byte(corrected)}).Get(scheme.Header)
	if string(got.Body) != corrected || got.Header.Get(scheme.Header) != want ||
		got.Header.Get("Content-Type") != "application/json" || got.Header.Get(payloadHashHeader) != "" {
		t.Errorf("the handler got %s with %v", got.Body, got.Header)
	}
}

func TestErasureAndRetentionRemoveTheOriginal(t *testing.T) {
	t.Parallel()
	d := newFixture(t, unverified)
	p, err := NewProcessor(ProcessorOptions{
		Database: d.receiver.o.Database, Tables: testTables, Workers: 1, Retention: time.Hour,
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, remove := range map[string]func() error{
		"erasure": func() error { return d.manager().Erase(t.Context(), []string{d.only(t).ID}) },
		"retention": func() error {
			d.Exec(t, `UPDATE webhook_inbox SET status = 'PROCESSED', received_at = '2020-01-01', processed_at = '2020-01-01'`)
			return p.Trim(t.Context())
		},
	} {
		d.Exec(t, `TRUNCATE webhook_inbox`)
		wants(t, d.ask("POST", "/webhooks/p", `{"name": "Ada"}`, "Id", "1"), 200, "")
		d.correct(t, `{"name": "Ada L."}`)
		wantRow(t, d.Database, `SELECT count(*)::text FROM cdc_relay.inbox_variants`, "1")
		if err := remove(); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		wantRow(t, d.Database, `SELECT count(*)::text FROM cdc_relay.inbox_variants`, "0")
	}
}

func TestCorrectionIsRefusedWhileAHandlerHasTheEventAndAfterItsEffect(t *testing.T) {
	t.Parallel()
	for _, noTransaction := range []bool{false, true} {
		t.Run(fmt.Sprint("without a transaction: ", noTransaction), func(t *testing.T) {
			t.Parallel()
			w := newProcessorFixture(t)
			m := NewManager(w.pool, w.tables)
			w.store(t, "1", "paid", "", `{}`)
			var during error
			// With a transaction, the fixture's clock has let the lease expire, so only the row's lock protects it.
			if w.o.NoTransaction = noTransaction; noTransaction {
				w.o.Now = time.Now
			}
			w.o.Handler = handler(func(ctx context.Context, _ pgx.Tx, e Event) (Answer, error) {
				_, during = m.Correct(ctx, e.ID, []byte(`1`))
				return Answer{Verdict: Applied}, nil
			})
			sweep(t, w.processor(t))
			_, after := m.Correct(t.Context(), database.One[string](t, w.Database, `SELECT id::text FROM webhook_inbox`),
				[]byte(`1`))
			if !errors.Is(during, ErrBusy) || !errors.Is(after, ErrSettled) {
				t.Errorf("during the attempt: %v; after it: %v", during, after)
			}
			wantRow(t, w.Database, `SELECT payload::text FROM webhook_inbox`, "{}")
		})
	}
}

func TestCorrectionRefusesWhatJSONBCannotHold(t *testing.T) {
	t.Parallel()
	d := newFixture(t, unverified)
	wants(t, d.ask("POST", "/webhooks/p", `{}`, "Id", "1"), 200, "")
	for _, document := range []string{``, `{"a": 1`, `{} {}`, "\"\xff\"", `"\u0000"`, `[1e100000]`} {
		if _, err := d.manager().Correct(t.Context(), d.only(t).ID, []byte(document)); !errors.Is(err, ErrBadPayload) {
			t.Errorf("%q: %v", document, err)
		}
	}
	wantRow(t, d.Database, `SELECT count(*)::text FROM cdc_relay.inbox_variants`, "0")
}

func TestOnlyACertainChangeBySQLShowsAsChanged(t *testing.T) {
	t.Parallel()
	d := newFixture(t, unverified)
	const (
		form       = "application/x-www-form-urlencoded"
		setPayload = `payload = '{"a": 2}'`
		asOldRow   = `headers = headers - '` + payloadHashHeader + `'`
		correct    = "correct"
	)
	for _, c := range []struct {
		name, body, contentType string
		steps                   []string
		want                    bool
	}{
		{"JSON in another spelling", `{"b":1e2,"a":"\u00e4","a":[1.50,null]}`, "", nil, false},
		{"payload", `{"a": 1}`, "", []string{setPayload}, true},
		{"last digit", `[12345678901234567890]`, "", []string{`payload = '[12345678901234567891]'`}, true},
		{"new member", `{}`, "", []string{setPayload}, true},
		{"payload and body", `{"a": 1}`, "", []string{setPayload + `, body = '{"a": 2}'`}, true},
		{"deleted body", `{"a": 1}`, "", []string{`body = NULL`}, false},
		{"another program's row", `{"a": 1}`, "", []string{setPayload + `, body_sha256 = NULL`}, false},
		{"form", `a=1`, form, nil, false},
		{"payload of a form", `a=1`, form, []string{setPayload}, true},
		{"old form", `a=1`, form, []string{asOldRow, setPayload}, false},
		{"repaired", `["\u0000"]`, "", nil, false},
		{"old and repaired", `["\u0000"]`, "", []string{asOldRow}, false},
		{"old and in Latin-1", "[\"\xe4\"]", "application/json; charset=iso-8859-1", []string{asOldRow}, false},
		{"payload after a correction", `{"a": 1}`, "", []string{correct, setPayload}, true},
		{"body after a correction", `{"a": 1}`, "", []string{correct, `body = '7'`}, true},
		{"payload before a correction", `{"a": 1}`, "", []string{setPayload, correct}, true},
	} {
		d.Exec(t, `TRUNCATE webhook_inbox`)
		wants(t, d.ask("POST", "/webhooks/p", c.body, "Id", "1", "Content-Type", c.contentType,
			payloadHashHeader, "forged"), 200, "")
		for _, step := range c.steps {
			if step == correct {
				d.correct(t, `{"a": 3}`)
			} else {
				d.Exec(t, `UPDATE webhook_inbox SET `+step)
			}
		}
		if got := d.only(t).ChangedBySQL; got != c.want {
			t.Errorf("%s: changed is %t", c.name, got)
		}
	}
}
