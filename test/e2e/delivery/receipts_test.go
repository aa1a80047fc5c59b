package delivery

import (
	"crypto/sha256"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// shownReceipt has the documented fields of a receipt.
type shownReceipt struct {
	ID, Destination, Address, Tenant, Response, Content string
	Body                                                *string
	Status, Attempts                                    int

	EventID    string  `json:"event_id"`
	EventType  string  `json:"event_type"`
	Aggregate  string  `json:"aggregate_id"`
	SHA256     string  `json:"body_sha256"`
	DurationMS float64 `json:"duration_ms"`
	Earlier    []int   `json:"earlier_statuses"`
	ReplayID   string  `json:"replay_id"`
	IsOlder    bool    `json:"predates_receipts"`
}

func decodeOutput[T any](t *testing.T, b *Testbed, args ...string) (value T) {
	t.Helper()
	out := b.MustRun(t, append(args, "--output", "json")...)
	if err := json.Unmarshal([]byte(out), &value); err != nil {
		t.Fatalf("%v: %v: %s", args, err, out)
	}
	return value
}

func listReceipts(t *testing.T, b *Testbed, filter ...string) []shownReceipt {
	t.Helper()
	args := append([]string{"delivery", "list", "--limit", "1000"}, filter...)
	return decodeOutput[struct{ Items []shownReceipt }](t, b, args...).Items
}

func showReceipt(t *testing.T, b *Testbed, args ...string) shownReceipt {
	t.Helper()
	return decodeOutput[shownReceipt](t, b, append([]string{"delivery", "show"}, args...)...)
}

func awaitReceipts(t *testing.T, b *Testbed, n int) {
	t.Helper()
	b.AwaitTrue(t, `SELECT count(*) = $1 FROM cdc_relay.deliveries`, n)
}

func hashOf(body string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(body))) }

// received returns the hashes of what a receiver has accepted, each behind its path, with the bytes.
func received(t *testing.T, r *Receiver) (hashes []string, bodies map[string]string) {
	bodies = make(map[string]string)
	for _, request := range r.Accepted() {
		items := []json.RawMessage{[]byte(request.Body)}
		if strings.Contains(request.Path, "batch") {
			if err := json.Unmarshal([]byte(request.Body), &items); err != nil {
				t.Fatal(err)
			}
		}
		for _, item := range items {
			hashes = append(hashes, filepath.Base(request.Path)+" "+hashOf(string(item)))
			bodies[hashOf(string(item))] = string(item)
		}
	}
	slices.Sort(hashes)
	return hashes, bodies
}

var everyBody = map[string]string{
	"payload":           "",
	"standard":          "body: standard",
	"cloudevents":       "body: cloudevents",
	"binary":            "body: cloudevents-binary",
	"transform":         `transform: "{total, at: $event.committed_at, id: $event.id, of: $event.tenant}"`,
	"raw":               `body: raw, transform: '"total=\(.total)\r\n"'`,
	"batch":             "batch: { max_events: 10, max_wait: 20ms }",
	"batch-cloudevents": "batch: { max_events: 10, max_wait: 20ms }, body: cloudevents, transform: .total",
}

func TestG16ReceiptHasTheHashOfWhatTheReceiverGot(t *testing.T) {
	t.Parallel()
	b := Setup(t, "")
	config := "outbox: { id_prefix: shop-, columns: { tenant: tenant } }\ndestinations_table: { enabled: true }\n" +
		ParkForAnHour + "destinations:\n"
	for name, keys := range everyBody {
		config += fmt.Sprintf("  - { name: %s, url: %s/%[1]s, secrets: [ %[3]s ], allow_private_networks: true, %s }\n",
			name, b.Receiver.URL, Secret, keys)
	}
	b.Configure(t, config)
	b.MustRun(t, "init")
	b.Exec(t, `INSERT INTO cdc_relay.destinations (tenant, name, url, secrets, settings) VALUES ('acme', 'row', $1,
		ARRAY[$2], '{"allow_private_networks": true, "body": "standard", "transform": "to_entries"}')`,
		b.Receiver.URL+"/row", Secret)
	destinations := len(everyBody) + 1
	commit := func(total string) {
		b.Exec(t, `INSERT INTO outbox_events (id, tenant, aggregate_type, aggregate_id, event_type, payload)
			SELECT gen_random_uuid(), 'acme', 'payout', CASE n WHEN 1 THEN gen_random_uuid() END, 'payout.paid',
				jsonb_build_object('total', $1::text::numeric, 'note', 'é <b> ' || n) FROM generate_series(1, 2) n`, total)
	}
	commit("1.10") // These are read from the table, and have another commit time.
	b.Exec(t, `SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE database = current_database()`)
	b.Start(t)
	awaitReceipts(t, b, 2*destinations)
	lsn := database.One[string](t, b.Database, `SELECT pg_current_wal_lsn()::text`)
	commit("12.50")
	awaitReceipts(t, b, 4*destinations)

	b.Receiver.RespondWith(func(w http.ResponseWriter, _ Request) { w.WriteHeader(http.StatusInternalServerError) })
	commit("99")
	b.AwaitTrue(t, `SELECT count(*) = $1 FROM cdc_relay.dead_letters`, 2*destinations)
	b.Receiver.RespondWith(func(http.ResponseWriter, Request) {})
	b.Exec(t, `UPDATE outbox_events SET payload = payload || '{"total": 9.90}' WHERE payload -> 'total' = '99'`)
	b.MustRun(t, "dlq", "retry", "--all", "--state", "parked", "--from-table")
	awaitReceipts(t, b, 6*destinations)
	b.MustRun(t, "replay", "--from-lsn", lsn)
	awaitReceipts(t, b, 10*destinations)

	want, bodies := received(t, b.Receiver)
	var got []string
	all := listReceipts(t, b)
	for _, r := range all {
		got = append(got, r.Destination+" "+r.SHA256)
		if r.Address != b.Receiver.URL+"/"+r.Destination || r.Tenant != "acme" || r.EventType != "payout.paid" ||
			!strings.HasPrefix(r.EventID, "shop-") || r.Status != http.StatusOK || r.DurationMS <= 0 {
			t.Errorf("the receipt is %+v", r)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Fatalf("the receipts have the hashes\n%s\nand the receiver got\n%s",
			strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	for line := range strings.Lines(b.MustRun(t, "delivery", "export", "--format", "jsonl", "--bodies")) {
		var r shownReceipt
		if err := json.Unmarshal([]byte(line), &r); err != nil || r.Body == nil || *r.Body != bodies[r.SHA256] {
			t.Errorf("the export has %s, and the receiver got %q", line, bodies[r.SHA256])
		}
	}
	for _, r := range all[:destinations] {
		if got := b.MustRun(t, "delivery", "show", r.ID, "--body"); got != bodies[r.SHA256] {
			t.Errorf("delivery show prints %q for %s, which got %q", got, r.Destination, bodies[r.SHA256])
		}
	}
}

func TestG16ReceiptHasTheStatusesOfEarlierAttempts(t *testing.T) {
	t.Parallel()
	b := Setup(t, "retry: { inline: { attempts: 2, min_wait: 1ms, max_wait: 2ms }, schedule: [ 50ms, 50ms ] }\n")
	var requests atomic.Int32
	b.Receiver.RespondWith(func(w http.ResponseWriter, _ Request) {
		w.WriteHeader([]int{500, 409, 422, 201}[min(requests.Add(1)-1, 3)])
		fmt.Fprint(w, "noted")
	})
	b.MustRun(t, "init")
	b.Start(t)
	id := b.Insert(t, "payout.paid", `{}`)
	awaitReceipts(t, b, 1)
	r := showReceipt(t, b, "--event", strings.ToUpper(id))
	if !slices.Equal(r.Earlier, []int{500, 409, 422}) || r.Status != 201 || r.Attempts != 4 || r.Response != "" {
		t.Errorf("the receipt is %+v", r)
	}
}

func TestG16OnlyTheBodyThatWasSentIsShown(t *testing.T) {
	t.Parallel()
	const key = "a-key-from-the-config"
	b := Setup(t, "")
	config := func(program string) string {
		url := strings.Replace(b.Receiver.URL, "//", "//user:"+key+"@", 1) + "?token=" + key
		return b.Destination("main", fmt.Sprintf("%q", url)) + "    transform: '" + program + "'\n" + ParkForAnHour +
			"delivery_log: { responses: true }\n"
	}
	first := config(`.key = "` + key + `"`)
	b.Configure(t, first)
	b.MustRun(t, "init")
	b.Start(t)
	ids := make(map[string]string)
	b.Receiver.RespondWith(func(w http.ResponseWriter, _ Request) { w.WriteHeader(http.StatusInternalServerError) })
	ids["kept in a letter"] = b.Insert(t, "payout.paid", `{"to": "original"}`)
	b.AwaitLetters(t, "SCHEDULED")
	response := "paid to original" + strings.Repeat("é", 200)
	b.Receiver.RespondWith(func(w http.ResponseWriter, _ Request) { fmt.Fprint(w, response) })
	b.MustRun(t, "dlq", "retry", "--all", "--state", "parked")
	for _, name := range []string{"unchanged", "corrected", "deleted", "erased", "deleted and erased"} {
		ids[name] = b.Insert(t, "payout.paid", `{"to": "original"}`)
	}
	awaitReceipts(t, b, len(ids))
	sent := b.Receiver.Accepted()[0].Body
	b.Exec(t, `UPDATE outbox_events SET payload = '{"to": "other"}' WHERE id::text IN ($1, $2)`,
		ids["corrected"], ids["kept in a letter"])
	aggregate := showReceipt(t, b, "--event", ids["deleted and erased"]).Aggregate
	b.Exec(t, `DELETE FROM outbox_events WHERE id::text IN ($1, $2)`, ids["deleted"], ids["deleted and erased"])
	b.MustRun(t, "erase", "--event", ids["erased"], "--yes")
	b.MustRun(t, "erase", "--aggregate-id", aggregate, "--yes")

	for name, want := range map[string]string{
		"unchanged": "sent", "kept in a letter": "sent", "corrected": "changed", "deleted": "gone", "erased": "gone",
		"deleted and erased": "gone",
	} {
		r := showReceipt(t, b, "--event", ids[name])
		if r.Content != want || (r.Body != nil) != (want == "sent") || r.Body != nil && *r.Body != sent ||
			r.SHA256 != hashOf(sent) {
			t.Errorf("%s: the receipt is %+v, want the content %s", name, r, want)
		}
		isErased := strings.Contains(name, "erased")
		if isErased && r.Response != "" || !isErased && r.Response != response[:256] {
			t.Errorf("%s: the response is %q", name, r.Response)
		}
		if code, out, _ := b.Run(t, "delivery", "show", r.ID, "--body"); (code == 0) != (want == "sent") ||
			code != 0 && out != "" {
			t.Errorf("%s: --body exits with %d, and prints %q", name, code, out)
		}
	}
	for name, differs := range map[string]bool{"unchanged": false, "corrected": true, "kept in a letter": true} {
		if out := b.MustRun(t, "event", "show", ids[name]); strings.Contains(out, "had other content") != differs {
			t.Errorf("%s: event show prints\n%s", name, out)
		}
	}
	if out := b.MustRun(t, "delivery", "export", "--bodies"); strings.Contains(out, "other") {
		t.Errorf("the export has content that was never sent: %s", out)
	}
	stored := database.One[string](t, b.Database, `SELECT t::text FROM cdc_relay.delivery_targets t`)
	if strings.Contains(stored, key) {
		t.Errorf("a secret of the config is stored: %s", stored)
	}
	for program, want := range map[string]string{config(".to"): "other_transform", first: "sent"} {
		b.Configure(t, program)
		if r := showReceipt(t, b, "--event", ids["unchanged"]); r.Content != want {
			t.Errorf("the content is %s, want %s, with\n%s", r.Content, want, program)
		}
	}
}

func TestG16ReceiptsOutliveTheirDestination(t *testing.T) {
	t.Parallel()
	b := SetupRows(t, "")
	b.Start(t)
	b.AddCustomer(t, "acme", "hooks")
	b.Exec(t, `UPDATE cdc_relay.destinations SET settings = settings || '{"transform": ".of"}'`)
	id := database.One[string](t, b.Database, `SELECT id FROM cdc_relay.destinations`)
	b.Emit(t, "acme", "a", 1)
	awaitReceipts(t, b, 1)
	b.Exec(t, `DELETE FROM cdc_relay.destinations`)
	if r := showReceipt(t, b, "--destination", "hooks"); r.Body == nil || *r.Body != `"acme"` {
		t.Errorf("the receipt of a removed destination is %+v", r)
	}
	b.AddCustomer(t, "bolt", "hooks")
	b.Emit(t, "bolt", "a", 1)
	awaitReceipts(t, b, 2)
	for selector, want := range map[string]string{"hooks": "bolt", id: "acme"} {
		if r := showReceipt(t, b, "--destination", selector); r.Tenant != want {
			t.Errorf("--destination %s selects a receipt of %s, want %s", selector, r.Tenant, want)
		}
	}
}

func TestExportOfReceipts(t *testing.T) {
	t.Parallel()
	const eventType, response = "=1+1", "=cmd|' /C calc'!A0\n\"quoted\",\nlast"
	b := Setup(t, "delivery_log: { responses: true }\n")
	b.Receiver.RespondWith(func(w http.ResponseWriter, _ Request) { fmt.Fprint(w, response) })
	b.MustRun(t, "init")
	b.Start(t)
	b.Insert(t, eventType, `-1`)
	awaitReceipts(t, b, 1)
	folder := t.TempDir()
	file := filepath.Join(folder, "receipts.csv")
	for _, bad := range [][]string{
		{"--event-type", "a["},
		{"--tenant", ""},
		{"--since", "lately"},
		{"--destination", "mian"},
		{"--format", "xlsx"},
		{"--format", "jsonl"},
		{"--since", "1h", "--until", "2h"},
	} {
		code, _, errs := b.Run(t, append([]string{"delivery", "export", "--file", file}, bad...)...)
		if left, _ := os.ReadDir(folder); code != 2 || len(left) > 0 {
			t.Errorf("%v: exit code %d, files %v: %s", bad, code, left, errs)
		}
	}
	b.Says(t, 0, "Exported 1 receipt to", "delivery", "export", "--bodies", "--file", file)
	b.Says(t, 2, "exists", "delivery", "export", "--file", file)
	text, _ := os.ReadFile(file)
	rows, err := csv.NewReader(strings.NewReader(string(text))).ReadAll()
	if err != nil || len(rows) != 2 {
		t.Fatalf("%v: %s", err, text)
	}
	for column, want := range map[string]string{
		"event_type": "'" + eventType, "response": "'" + response, "body": "'-1", "body_sha256": hashOf("-1"),
		"end_of_export": "1",
	} {
		if got := rows[1][slices.Index(rows[0], column)]; got != want {
			t.Errorf("%s is %q, want %q", column, got, want)
		}
	}
}
