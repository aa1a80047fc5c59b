package pages

import (
	"net/http"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/e2e/browser"
	"github.com/cdc-relay/cdc-relay/test/long"
)

func TestOperatorSendsAndDismissesReportedRows(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := SetupRepairs(t, "")
	relay := b.Start(t)
	b.CommitNumber(t, "x", 1)
	b.WantAccepted(t, "1")
	b.Says(t, 0, "No rows are reported", "reported")

	// The stream ignores rows that are inserted with their mark.
	b.Exec(t, `INSERT INTO outbox_events (payload, processed_at) VALUES ('2', now()), ('3', now()), ('4', now())`)
	b.AwaitConfirmed(t)
	b.Exec(t, `UPDATE outbox_events SET processed_at = NULL`)
	relay.AwaitLog(t, "4 reported rows")
	b.WantReported(t, "DELIVERED 1", "MISSED 2 3 4")
	await.For(t, "status to lead to the command", func() bool {
		_, out, _ := b.Run(t, "status")
		return strings.Contains(out, "cdc-relay reported")
	})
	b.Says(t, 0, "cdc-relay reported", "event", "show", "2")

	stale := b.Reported(t, "--cause", "missed").Selected
	b.Says(t, 0, "1 row dismissed", "reported", "--event", "3", "--dismiss")
	b.Says(t, 2, "other rows are reported", "reported", "--cause", "MISSED", "--send", "--selected", stale)
	b.WantReported(t, "DELIVERED 1", "MISSED 2 4")

	b.Says(t, 0, "3 rows queued", "reported", "--send", "--selected", b.Reported(t).Selected)
	await.For(t, "the marks of all but the dismissed row", func() bool {
		return database.One[string](t, b.Database,
			`SELECT string_agg(id::text, ' ') FROM outbox_events WHERE processed_at IS NULL`) == "3"
	})
	relay.Stop(t)
	b.DropSlot(t)
	b.CommitNumber(t, "x", 5)
	b.Start(t)
	await.For(t, "the row of the gap", func() bool { return len(b.Receiver.Accepted()) >= 4 })
	b.AwaitConfirmed(t)
	if got := len(b.Receiver.Requests()); got != 4 {
		t.Errorf("received %v, want 1, 2, 4 and 5", Bodies(b.Receiver.Requests()))
	}
	b.WantReported(t)
}

func TestRecoveryForOneDestinationEndsNoReport(t *testing.T) {
	t.Parallel()
	b, other := SetupRepairs(t, ""), NewReceiver(t)
	b.ReplaceConfig(t, "\ndestinations:\n", b.Destination("other", other.URL))
	relay := b.Start(t)
	b.Exec(t, `INSERT INTO outbox_events (payload, processed_at) VALUES ('1', now()), ('2', now());
		UPDATE outbox_events SET processed_at = NULL`)
	relay.AwaitLog(t, "2 reported rows")

	// The first event arrives at once, and the second after it was parked.
	b.Receiver.Refuse(http.StatusInternalServerError, "2")
	b.MustRun(t, "recover", "--destination", "main", "--since", "1h", "--detach")
	b.AwaitLetters(t, "SCHEDULED")
	b.WantAccepted(t, "1")
	b.Receiver.Refuse(http.StatusInternalServerError)
	b.MustRun(t, "dlq", "retry", "--all", "--state", "parked")
	b.AwaitLetters(t, "DELIVERED")
	if found := b.Reported(t, "--cause", "RECOVERED", "--send"); found.Rows != 2 {
		t.Fatalf("%d rows are still reported, want 2", found.Rows)
	}
	other.Await(2)
	b.AwaitConfirmed(t)
	b.WantAccepted(t, "1", "2")
}

// TestTransactionIDsOfAnotherEpoch moves the server on by 2^32 transactions. Every old row then seems to be recent, and
// new rows have the same low 32 bits as old ones.
func TestTransactionIDsOfAnotherEpoch(t *testing.T) {
	t.Parallel()
	b, server := OwnServer(t, nil, `outboxes:
  - { name: marked, table: public.outbox_events, id_prefix: "" }
  - { name: jobs, table: public.jobs, mark_processed: false, id_prefix: "" }
`)
	b.Exec(t, SerialOutbox+`; CREATE TABLE jobs (LIKE outbox_events INCLUDING ALL)`)
	b.Exec(t, `INSERT INTO jobs (payload, created_at) VALUES ('"history"', now() - interval '1 minute')`)
	b.CommitNumber(t, "skipped", 0)
	b.MustRun(t, "init", "--backlog", "skip")
	b.Receiver.Refuse(http.StatusGone, "1")
	relay := b.Start(t)
	b.CommitNumber(t, "x", 1)
	b.Exec(t, `INSERT INTO jobs (payload) VALUES ('2')`)
	b.AwaitLetters(t, "DEAD")
	b.Says(t, 0, "1 event is discarded", "dlq", "discard", "--all")
	b.WantAccepted(t, "2")
	b.AwaitConfirmed(t)
	relay.Stop(t)

	b.DropSlot(t)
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

	b.Receiver.Reset()
	b.CommitNumber(t, "x", 3)
	b.Exec(t, `INSERT INTO jobs (payload) VALUES ('4')`)
	b.Start(t).AwaitLog(t, "the backlog is settled")
	b.WantDue(t, b.Receiver, "3", "4")
}

func TestReportedRowsOnThePageAndInTheAPI(t *testing.T) {
	long.Test(t)
	t.Parallel()
	a := SetupAdmin(t, "")
	a.Exec(t, `INSERT INTO outbox_events (id, payload, processed_at)
		SELECT lpad(n::text, 32, '0')::uuid, to_jsonb(n), now() FROM generate_series(1, 3) n;
		UPDATE outbox_events SET processed_at = NULL`)
	await.For(t, "the reports", func() bool { return a.Reported(t).Rows == 3 })
	const second = "00000000-0000-0000-0000-000000000002"
	for _, c := range []struct {
		method, path, body string
		status             int
		want               string
	}{
		{"GET", "?cause=missed", "", 200, `"rows": 3`},
		{"GET", "?limit=x", "", 400, "limit"},
		{"GET", "?outbox=unknown", "", 404, "no outbox"},
		{"POST", "/send", `{}`, 400, "selects all"},
		{"POST", "/dismiss", `{"events": ["` + second + `"]}`, 200, `"rows": 1`},
		{"POST", "/send", `{"selected": "` + a.Reported(t).Selected + `"}`, 409, "other rows"},
	} {
		status, text := a.Call(t, c.method, "/api/v1/reported"+c.path, OperatorToken, c.body)
		if status != c.status || !strings.Contains(text, c.want) {
			t.Fatalf("%+v: %d %s", c, status, text)
		}
	}
	page := browser.OpenBrowser(t, a.Site)
	page.SignIn("ada", OperatorToken)
	page.Open("/reported")
	page.Follow("MISSED")
	page.Screenshot("reported")
	page.Evaluate(`window.prompt = () => "their bug is fixed"; ""`)
	page.Press("Send 2")
	page.AwaitText("2 will be sent")
	a.Says(t, 0, "reason: their bug is fixed", "audit", "list", "--action", "reported send")
	a.AwaitTrue(t, `SELECT string_agg(id::text, ' ') = $1 FROM outbox_events WHERE processed_at IS NULL`, second)
}
