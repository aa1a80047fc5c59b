package inbox

import (
	"compress/flate"
	"compress/zlib"
	"encoding/base64"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/inbox/internal/payload"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// open accepts every request, and every array as a batch if split is "@this".
func open(split string) Partner {
	return Partner{Name: "p", Preset: "generic", Verify: "none", MissingID: "hash", Split: split}
}

func list(item string, n int) string { return "[" + strings.Repeat(item+",", n-1) + item + "]" }

func TestNumbersAreStoredWithoutExpansion(t *testing.T) {
	t.Parallel()
	d := newFixture(t, open(""))
	for body, first := range map[string]string{
		list("1e131000", 8300): `"1e131000"`, list("1E-9999", 8300): `"1E-9999"`, list("1e+308", 8300): `"1e+308"`,
		`[1e2,"\"",1e9999,1e9999]`: `100`, `[1e308]`: "1" + strings.Repeat("0", 308), `["1e99999",true]`: `"1e99999"`,
	} {
		d.Exec(t, `TRUNCATE webhook_inbox`)
		wants(t, d.ask("POST", "/webhooks/p", body), 200, "")
		if got := database.One[string](t, d.Database, `SELECT (payload -> 0)::text FROM webhook_inbox`); got != first {
			t.Errorf("%.30s begins with %.30s, want %.30s", body, got, first)
		}
	}
}

func TestUnreadableRowIsQuarantinedAlone(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.store(t, "huge", "x", "", list("1e131000", 8300))
	w.store(t, "other", "x", "", "{}")
	w.run(t, nil)
	w.awaitStatus(t, "other", "PROCESSED APPLIED")
	w.awaitStatus(t, "huge", "QUARANTINED")
}

func TestLongBatchIsRejected(t *testing.T) {
	t.Parallel()
	d := newFixture(t, open("@this"))
	wants(t, d.ask("POST", "/webhooks/p", list("1", 250_000)), 413, "the batch has too many items; the limit is 25000")
	wants(t, d.ask("POST", "/webhooks/p", list("1", 2000), "A", strings.Repeat("a", 64<<10-2)), 413,
		"the batch has too many items; the limit is 1024")
	if events, err := d.receiver.partners["p"].events(nil, "", []byte(list("1", maxItems))); len(events) != maxItems {
		t.Errorf("at the limit: %d events and error %v", len(events), err)
	}
}

func TestCloudEventWithoutData(t *testing.T) {
	t.Parallel()
	d := newFixture(t, Partner{Name: "p", Preset: "cloudevents", Verify: "none"})
	for _, kind := range []string{"", "application/json"} {
		wants(t, d.ask("POST", "/webhooks/p", "", "Ce-Id", "1"+kind, "Ce-Source", "s", "Content-Type", kind), 200, "")
	}
	if n := database.One[int](t, d.Database, `SELECT count(*) FROM webhook_inbox WHERE payload = 'null'`); n != 2 {
		t.Errorf("%d events are stored with the payload null, want 2", n)
	}
}

func deflated(text string, bare bool) string {
	var packed strings.Builder
	var w io.WriteCloser = zlib.NewWriter(&packed)
	if bare {
		w, _ = flate.NewWriter(&packed, flate.DefaultCompression)
	}
	io.WriteString(w, text)
	w.Close()
	return packed.String()
}

func TestDeflatedBodyWithUnpaddedSecret(t *testing.T) {
	t.Parallel()
	const key, text = "sixteen bytes...", `{"a": "ü"}`
	d := newFixture(t, Partner{
		Name: "p", Preset: "standard", Secrets: []string{"whsec_" + base64.RawStdEncoding.EncodeToString([]byte(key))},
	})
	post := func(id, body string) int {
		return d.ask("POST", "/webhooks/p", body, "Content-Encoding", "deflate", "Webhook-Id", id,
			"Webhook-Timestamp", "1700000000",
			"Webhook-Signature", "v1,"+base64.StdEncoding.EncodeToString(sum256(key, id+".1700000000."+body))).Code
	}
	bomb := list("1", 5<<20)
	got := []int{
		post("zlib", deflated(text, false)), post("bare", deflated(text, true)), post("plain", text),
		post("bomb", deflated(bomb, false)), post("bare bomb", deflated(bomb, true)),
	}
	n := database.One[int](t, d.Database, `SELECT count(*) FROM webhook_inbox WHERE payload = $1::text::jsonb`, text)
	if want := []int{200, 200, 200, 413, 413}; !slices.Equal(got, want) || n != 3 {
		t.Errorf("got the statuses %v and %d rows, want %v and 3", got, n, want)
	}
}

// FuzzBody requires that each payload which a body can become is JSON, and doesn't expand.
func FuzzBody(f *testing.F) {
	f.Add([]byte(`[{"id":1e131000,"a":"\u0000\ud800"},-1.5E-9999]`), "application/json", "", true)
	f.Add([]byte("payload=%7B%7D"), formType+"; charset=latin1", "", false)
	f.Add([]byte("--b\r\nContent-Disposition: form-data; name=a\r\n\r\nü\r\n--b--"),
		"multipart/form-data; boundary=b", "", false)
	f.Add([]byte(gzipped("\xff\xfe1\x00")), "text/plain", "gzip", false)
	f.Add([]byte(deflated("[1]", true)), "", "deflate", true)
	f.Fuzz(func(t *testing.T, body []byte, contentType, encoding string, batch bool) {
		options := open(map[bool]string{true: "@this"}[batch])
		options.EventID, options.EventType, options.MaxBody = []string{"json:id"}, []string{"json:a.b"}, 64<<10
		p, err := options.build(Options{})
		if err != nil {
			t.Fatal(err)
		}
		events, _ := p.events(http.Header{"Content-Type": {contentType}, "Content-Encoding": {encoding}}, "", body)
		for _, e := range events {
			for _, change := range []func(){func() {}, e.repairPayload, e.quotePayload} {
				change()
				if !json.Valid([]byte(e.payload)) || payload.Expands(e.payload) || len(e.id) > 100 {
					t.Errorf("event %q has the payload %q", e.id, e.payload)
				}
			}
		}
	})
}

// FuzzSignature replaces a header and the body of a signed request. No header may make another body verify.
func FuzzSignature(f *testing.F) {
	all := vectors(f)
	signed := make(map[string]bool) // some vectors share a secret
	for i, v := range all {
		signed[v.Body] = true
		for n, name := range slices.Sorted(maps.Keys(v.Headers)) {
			f.Add(uint8(i), uint8(n), v.Headers[name], []byte(v.Body))
		}
	}
	// These sign the fields of a body, which have several spellings.
	byField := []string{"twilio", "adyen", "aws-sns", "mailgun"}
	f.Fuzz(func(t *testing.T, vector, header uint8, value string, body []byte) {
		v := all[int(vector)%len(all)]
		m := v.received()
		if names := slices.Sorted(maps.Keys(v.Headers)); len(names) > 0 {
			m.Header.Set(names[int(header)%len(names)], value)
		}
		forged := !signed[string(body)]
		m.Body = body
		if v.verifier(t).Verify(m) == nil && forged && bodySigned(v.Preset) && !slices.Contains(byField, v.Preset) {
			t.Errorf("%s accepts the body %q with the headers %q", v.Preset, body, m.Header)
		}
	})
}
