package e2e

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// The drills take their commands from the manual, so a guide that no longer repairs the damage fails here.

// guide returns the commands in one section of a page of the manual, without the program's name.
func guide(t *testing.T, page, heading string, replacements ...string) (commands [][]string) {
	t.Helper()
	text, err := os.ReadFile("../../docs/" + page)
	_, section, found := strings.Cut(string(text), " "+heading+"\n")
	if err != nil || !found {
		t.Fatalf("%s has no section %q: %v", page, heading, err)
	}
	section, _, _ = strings.Cut(section, "\n#")
	for _, line := range regexp.MustCompile(`(?m)^ *cdc-relay (.*)$`).FindAllStringSubmatch(section, -1) {
		commands = append(commands, strings.Fields(strings.NewReplacer(replacements...).Replace(line[1])))
	}
	return commands
}

// ledger is a receiver's record of the amount of each event. A later delivery overwrites an earlier one.
type ledger struct {
	mu      sync.Mutex
	amounts map[string]string
}

// book makes a receiver record its events, with a suffix that stands for a bug.
func (l *ledger) book(r *receiver, bug string) {
	r.respondWith(func(_ http.ResponseWriter, got request) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.amounts[got.id()] = got.body + bug
	})
}

func (l *ledger) compare(t *testing.T, b *testbed) {
	t.Helper()
	l.mu.Lock()
	got := maps.Clone(l.amounts)
	l.mu.Unlock()
	want := database.One[map[string]string](t, b.Database, `SELECT json_object_agg(id, payload::text) FROM outbox_events`)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the receiver's ledger (-application +receiver):\n%s", diff)
	}
}

func (b *testbed) now(t *testing.T) string {
	return database.One[time.Time](t, b.Database, `SELECT clock_timestamp()`).Format(time.RFC3339Nano)
}

func down(w http.ResponseWriter, _ request) { w.WriteHeader(http.StatusServiceUnavailable) }

var persistentRetries = "retry: { inline: { attempts: 1 }, schedule: [ 1s" + strings.Repeat(", 1s", 150) + " ] }\n" +
	"circuit_breaker: { pause: 300ms }\n"

func TestDrillOutageFollowedByAReceiversBug(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b, books := setup(t, ""), &ledger{amounts: make(map[string]string)}
	b.configure(t, b.destination("billing", b.receiver.URL)+persistentRetries+withDeliverAt)
	books.book(b.receiver, "")
	b.startAndDeliver(t, 5)

	b.receiver.respondWith(down)
	b.insertNumbers(t, 6, 20)
	delayed := database.One[string](t, b.Database, `INSERT INTO outbox_events (payload, deliver_at)
		VALUES ('21', now() + interval '1 day') RETURNING id::text`)
	b.awaitConfirmed(t)
	deployed := b.now(t)
	books.book(b.receiver, " wrong")
	b.mustRun(t, "dlq", "release", delayed)
	b.insertNumbers(t, 22, 25)
	b.mustRun(t, "event", "wait")

	preview := b.mustRun(t, "replay", "--since", deployed, "--dry-run")
	if !strings.Contains(preview, "left out     16: ") || !strings.Contains(preview, "--delivered-since") {
		t.Errorf("the preview by the time of the commit doesn't say what it leaves out:\n%s", preview)
	}
	commands := guide(t, "replay.md", "Recover from a receiver's bug", "14:00", deployed)
	b.mustRun(t, commands[0]...)
	books.book(b.receiver, "")
	b.insertNumbers(t, 26, 30)
	var last string
	for _, command := range commands[1:] {
		last = b.mustRun(t, command...)
	}
	b.mustRun(t, "event", "wait")
	books.compare(t, b)
	if !regexp.MustCompile(`DONE +2[0-5] of 2[0-5] delivered`).MatchString(last) { // It may have some of the last five.
		t.Errorf("the replay says %s", last)
	}
}

func TestDrillDestinationDownUntilParkingIsFull(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b, healthy := setup(t, ""), newReceiver(t)
	books, otherBooks := &ledger{amounts: make(map[string]string)}, &ledger{amounts: make(map[string]string)}
	_, second, _ := strings.Cut(b.destination("crm", healthy.URL), "destinations:\n")
	b.configure(t, b.destination("billing", b.receiver.URL)+second+persistentRetries+"parking: { max_rows: 20 }\n")
	otherBooks.book(healthy, "")
	b.receiver.respondWith(down)
	b.mustRun(t, "init")
	relay := b.start(t)
	b.insertNumbers(t, 1, 25)
	relay.awaitLog(t, `"reading_stopped":true`)
	b.insertNumbers(t, 26, 40)

	commands := guide(t, "runbooks/CdcRelayParkingFull.md", "Fix", "NAME", "billing")
	await.For(t, "the headline", func() bool {
		headline, _, _ := strings.Cut(b.mustRun(t, "status"), "\n")
		return strings.Contains(headline, "No destination gets new events, because parking is full; billing has 25")
	})
	if shown := b.mustRun(t, "destination", "show", "crm"); !strings.Contains(shown, "crm gets no new events") {
		t.Errorf("the healthy destination shows no trouble:\n%s", shown)
	}
	if code, _, _ := b.run(t, "status", "--check"); code != 1 {
		t.Errorf("status --check exits with %d, want 1", code)
	}
	books.book(b.receiver, "")
	for _, command := range commands {
		b.mustRun(t, command...)
	}
	books.compare(t, b)
	otherBooks.compare(t, b)
}

func TestDrillBugInAnInboxHandler(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := inboxSetup(t, "  processing: { handler: { function: public.book }, schedule: [ 10ms ] }\n", "")
	b.mustRun(t, "init")
	b.Exec(t, `CREATE TABLE books (id text PRIMARY KEY, amount int)`)
	deploy := func(amount string) {
		b.Exec(t, `CREATE OR REPLACE FUNCTION book(e webhook_inbox) RETURNS void LANGUAGE sql AS $$ INSERT INTO books
			VALUES (e.partner_event_id, `+amount+`) ON CONFLICT (id) DO UPDATE SET amount = excluded.amount $$`)
	}
	sent := make(map[string]int)
	receive := func(from, to int, status string) {
		for n := from; n <= to; n++ {
			sent[fmt.Sprint(n)] = n
			b.deliver(t, fmt.Sprint(n), fmt.Sprintf(`{"order": %d}`, n))
		}
		await.For(t, "the handler", func() bool {
			return database.One[bool](t, b.Database, `SELECT bool_and(status IN ('PROCESSED', $1)) FROM webhook_inbox`, status)
		})
	}
	const right = `(e.payload ->> 'order')::int`
	deploy(right)
	b.startInbox(t)
	receive(1, 3, "PROCESSED")
	deploy(`e.payload::text::int`) // The errors differ, so they show no outage.
	receive(4, 7, "QUARANTINED")
	deployed := b.now(t)
	deploy(right + ` * 100`)
	b.mustRun(t, "inbox", "retry", "--all")
	receive(8, 9, "PROCESSED")

	deploy(right)
	_, _, notes := b.run(t, "inbox", "replay", "--applied", "--since", deployed)
	if !strings.Contains(notes, "4 left out") || !strings.Contains(notes, "--processed-since") {
		t.Errorf("the preview by the time of arrival doesn't say what it leaves out:\n%s", notes)
	}
	var last string
	for _, command := range guide(t, "inbox.md", "Replay applied events", "2h", deployed) {
		last = b.mustRun(t, command...)
	}
	receive(1, 0, "PROCESSED")
	got := database.One[map[string]int](t, b.Database, `SELECT json_object_agg(id, amount) FROM books`)
	if diff := cmp.Diff(sent, got); diff != "" || !strings.Contains(last, "6 replayed") {
		t.Errorf("%sthe books (-partner +application):\n%s", last, diff)
	}
}
