package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

func (b *testbed) reported(t *testing.T, args ...string) (found reconcile.Reported) {
	t.Helper()
	out := b.mustRun(t, append([]string{"reported", "--output", "json"}, args...)...)
	if err := json.Unmarshal([]byte(out), &found); err != nil {
		t.Fatalf("%v in %s", err, out)
	}
	return found
}

// wantReported waits until rows are reported. Each group is written as "MISSED 1 2".
func (b *testbed) wantReported(t *testing.T, want ...string) {
	t.Helper()
	await.For(t, fmt.Sprint("the reports ", want), func() bool {
		var got []string
		for _, g := range b.reported(t).Groups {
			got = append(got, string(g.Reason)+" "+strings.Join(g.IDs, " "))
		}
		return strings.Join(got, ", ") == strings.Join(want, ", ")
	})
}

func TestOperatorSendsAndDismissesReportedRows(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := setupRepairs(t, "")
	relay := b.start(t)
	b.commitNumber(t, "x", 1)
	b.wantAccepted(t, "1")
	b.says(t, 0, "no rows are reported", "reported")

	// The stream ignores rows that are inserted with their mark.
	b.Exec(t, `INSERT INTO outbox_events (payload, processed_at) VALUES ('2', now()), ('3', now()), ('4', now())`)
	b.awaitConfirmed(t)
	b.Exec(t, `UPDATE outbox_events SET processed_at = NULL`)
	relay.awaitLog(t, "4 reported rows")
	b.wantReported(t, "DELIVERED 1", "MISSED 2 3 4")
	await.For(t, "status to lead to the command", func() bool {
		_, out, _ := b.run(t, "status")
		return strings.Contains(out, "cdc-relay reported")
	})
	b.says(t, 0, "cdc-relay reported", "event", "show", "2")

	stale := b.reported(t, "--reason", "missed").Selected
	b.says(t, 0, "1 row dismissed", "reported", "--event", "3", "--dismiss")
	b.says(t, 2, "other rows are reported", "reported", "--reason", "MISSED", "--send", "--selected", stale)
	b.wantReported(t, "DELIVERED 1", "MISSED 2 4")

	b.says(t, 0, "3 rows queued", "reported", "--send", "--selected", b.reported(t).Selected)
	await.For(t, "the marks of all but the dismissed row", func() bool {
		return database.One[string](t, b.Database,
			`SELECT string_agg(id::text, ' ') FROM outbox_events WHERE processed_at IS NULL`) == "3"
	})
	relay.stop(t)
	b.dropSlot(t)
	b.commitNumber(t, "x", 5)
	b.start(t)
	await.For(t, "the row of the gap", func() bool { return len(b.receiver.accepted()) >= 4 })
	b.awaitConfirmed(t)
	if got := len(b.receiver.requests()); got != 4 {
		t.Errorf("received %v, want 1, 2, 4 and 5", bodies(b.receiver.requests()))
	}
	b.wantReported(t)
}

func TestRecoveryForOneDestinationEndsNoReport(t *testing.T) {
	t.Parallel()
	b, other := setupRepairs(t, ""), newReceiver(t)
	b.replaceConfig(t, "\ndestinations:\n", b.destination("other", other.URL))
	relay := b.start(t)
	b.Exec(t, `INSERT INTO outbox_events (payload, processed_at) VALUES ('1', now()), ('2', now());
		UPDATE outbox_events SET processed_at = NULL`)
	relay.awaitLog(t, "2 reported rows")

	// The first event arrives at once, and the second after it was parked.
	b.receiver.refuse(http.StatusInternalServerError, "2")
	b.mustRun(t, "recover", "--destination", "main", "--since", "1h", "--detach")
	b.awaitLetters(t, "SCHEDULED")
	b.wantAccepted(t, "1")
	b.receiver.refuse(http.StatusInternalServerError)
	b.mustRun(t, "dlq", "retry", "--all", "--state", "parked")
	b.awaitLetters(t, "DELIVERED")
	if found := b.reported(t, "--reason", "RECOVERED", "--send"); found.Rows != 2 {
		t.Fatalf("%d rows are still reported, want 2", found.Rows)
	}
	other.await(2)
	b.awaitConfirmed(t)
	b.wantAccepted(t, "1", "2")
}

// TestTransactionIDsOfAnotherEpoch moves the server on by 2^32 transactions. Every old row then seems to be recent, and
// new rows have the same low 32 bits as old ones.
func TestTransactionIDsOfAnotherEpoch(t *testing.T) {
	t.Parallel()
	b, server := ownServer(t, nil, `outboxes:
  - { name: marked, table: public.outbox_events }
  - { name: jobs, table: public.jobs, mark_processed: false }
`)
	b.Exec(t, serialOutbox+`; CREATE TABLE jobs (LIKE outbox_events INCLUDING ALL)`)
	b.Exec(t, `INSERT INTO jobs (payload, created_at) VALUES ('"history"', now() - interval '1 minute')`)
	b.commitNumber(t, "skipped", 0)
	b.mustRun(t, "init", "--backlog", "skip")
	b.receiver.refuse(http.StatusGone, "1")
	relay := b.start(t)
	b.commitNumber(t, "x", 1)
	b.Exec(t, `INSERT INTO jobs (payload) VALUES ('2')`)
	b.awaitLetters(t, "DEAD")
	b.says(t, 0, "1 discarded", "dlq", "discard", "--all")
	b.wantAccepted(t, "2")
	b.awaitConfirmed(t)
	relay.stop(t)

	b.dropSlot(t)
	b.Exec(t, `VACUUM FREEZE`)
	if err := server.Halt(t.Context(), "fast"); err != nil {
		t.Fatal(err)
	}
	if out, err := server.Command(t.Context(), "pg_resetwal", "--epoch=1", server.Data()).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	await.For(t, "the server to start again", func() bool { return server.StartAgain(t.Context()) == nil })
	b.Reconnect(t)
	if xid := database.One[int64](t, b.Database, `SELECT pg_current_xact_id()::text::bigint`); xid < 1<<32 {
		t.Fatalf("the transaction id is %d, want one above 2^32", xid)
	}

	b.receiver.reset()
	b.commitNumber(t, "x", 3)
	b.Exec(t, `INSERT INTO jobs (payload) VALUES ('4')`)
	b.start(t).awaitLog(t, "the backlog is settled")
	b.wantDue(t, b.receiver, "3", "4")
}

func TestReportedRowsOnThePageAndInTheAPI(t *testing.T) {
	long.Test(t)
	t.Parallel()
	a := setupAdmin(t, "")
	a.Exec(t, `INSERT INTO outbox_events (id, payload, processed_at)
		SELECT lpad(n::text, 32, '0')::uuid, to_jsonb(n), now() FROM generate_series(1, 3) n;
		UPDATE outbox_events SET processed_at = NULL`)
	await.For(t, "the reports", func() bool { return a.reported(t).Rows == 3 })
	const second = "00000000-0000-0000-0000-000000000002"
	for _, c := range []struct {
		method, path, body string
		status             int
		want               string
	}{
		{"GET", "?reason=missed", "", 200, `"rows": 3`},
		{"GET", "?limit=x", "", 400, "limit"},
		{"GET", "?outbox=unknown", "", 404, "no outbox"},
		{"POST", "/send", `{}`, 400, "selects all"},
		{"POST", "/dismiss", `{"events": ["` + second + `"]}`, 200, `"rows": 1`},
		{"POST", "/send", `{"selected": "` + a.reported(t).Selected + `"}`, 409, "other rows"},
	} {
		status, text := a.call(t, c.method, "/api/v1/reported"+c.path, operatorToken, c.body)
		if status != c.status || !strings.Contains(text, c.want) {
			t.Fatalf("%+v: %d %s", c, status, text)
		}
	}
	page := openBrowser(t, a.url)
	page.signIn("ada", operatorToken)
	page.open("/reported")
	page.follow("MISSED")
	page.screenshot("reported")
	page.evaluate(`window.confirm = () => true; ""`)
	page.press("Send 2")
	page.awaitText("2 will be sent")
	a.awaitTrue(t, `SELECT string_agg(id::text, ' ') = $1 FROM outbox_events WHERE processed_at IS NULL`, second)
}
