package guides

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

const consumersHeading = "One event, several consumers"

// consumers is the set-up of that section. The relay runs with the least privileges, and the commands as the owner.
type consumers struct {
	*InboxTestbed
	ledger, mail *Receiver
}

func startConsumers(t *testing.T) *consumers {
	t.Helper()
	b := InboxSetup(t, "", "")
	c := &consumers{b, b.Receiver, NewReceiver(t)}
	b.MustRun(t, "init")
	const private = "\n    allow_private_networks: true"
	config := strings.NewReplacer(
		"https://ledger.example.com/events", c.ledger.URL+private, "https://mail.example.com/events", c.mail.URL+private,
	).Replace(b.DocumentedInbox(t, "reference/inbox.md", consumersHeading, Secret))
	config += "retry: { inline: { attempts: 1 }, schedule: [] }\n"
	script := database.Documented(t, "../../../docs/reference/inbox.md", consumersHeading, "sql")
	grant := regexp.MustCompile(`GRANT .*`).FindString(script)
	b.Exec(t, strings.Replace(script, grant, "", 1))
	b.Configure(t, config)
	b.Exec(t, strings.Replace(grant, "cdc_relay", b.AsRole(t, config), 1))
	b.StartInbox(t)
	b.Configure(t, config)
	return c
}

// send posts an event of Stripe, and returns its id in the inbox once it is copied.
func (c *consumers) send(t *testing.T, event, kind, invoice, account string) (id string) {
	t.Helper()
	body := fmt.Sprintf(`{"id":%q,"type":%q,"account":%q,"data":{"object":{"id":%q}}}`, event, kind, account, invoice)
	now, mac := time.Now().Unix(), hmac.New(sha256.New, []byte(Secret))
	fmt.Fprint(mac, now, ".", body)
	request := providerRequest{path: "stripe", headers: fmt.Sprintf("Stripe-Signature t=%d,v1=%x", now, mac.Sum(nil))}
	request.body = body
	if status := request.postTo(t, c.Address+"/webhooks"); status != http.StatusOK {
		t.Fatalf("%s got %d, want 200", event, status)
	}
	c.AwaitStatus(t, event, "PROCESSED", "APPLIED")
	return database.One[string](t, c.Database, `SELECT id::text FROM webhook_inbox WHERE partner_event_id = $1`, event)
}

// runDocumented runs the section's command that begins with some words.
func (c *consumers) runDocumented(t *testing.T, beginning string, replacements ...string) {
	t.Helper()
	_, section, _ := strings.Cut(readPage(t, "reference/inbox.md"), "## "+consumersHeading)
	found := regexp.MustCompile("`cdc-relay (" + beginning + "[^`]*)`").FindStringSubmatch(section)
	if found == nil {
		t.Fatalf("the section has no command %q", beginning)
	}
	c.MustRun(t, strings.Fields(strings.NewReplacer(replacements...).Replace(found[1]))...)
}

func wantAcceptedIDs(t *testing.T, r *Receiver, want ...string) {
	t.Helper()
	await.For(t, fmt.Sprint(len(want), " accepted requests"), func() bool { return len(r.Accepted()) >= len(want) })
	var got []string
	for _, request := range r.Accepted() {
		got = append(got, request.ID())
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("the consumer has accepted %v, want %v", got, want)
	}
}

func TestEachConsumerOfAnInboundEventHasItsOwnRetriesAndReplays(t *testing.T) {
	t.Parallel()
	c := startConsumers(t)
	c.mail.RespondWith(func(w http.ResponseWriter, _ Request) { w.WriteHeader(http.StatusInternalServerError) })
	created := c.send(t, "evt_1", "invoice.created", "in_1", "acct_1")
	paid := c.send(t, "evt_2", "invoice.paid", "in_1", "acct_1")
	wantAcceptedIDs(t, c.ledger, created, paid)
	c.AwaitTrue(t, `SELECT count(*) = 1 FROM cdc_relay.dead_letters WHERE destination = 'mail' AND state = 'DEAD'`)
	c.mail.RespondWith(func(http.ResponseWriter, Request) {})
	c.runDocumented(t, "dlq retry")
	wantAcceptedIDs(t, c.mail, paid)

	c.AwaitTrue(t, `SELECT bool_and(processed_at IS NOT NULL) FROM partner_events`)
	c.runDocumented(t, "replay")
	wantAcceptedIDs(t, c.ledger, created, paid, created, paid)

	c.Exec(t, `DELETE FROM partner_events WHERE id = $1`, created)
	c.runDocumented(t, "inbox replay", "--applied", "--applied --partner stripe --since 1h --yes")
	c.AwaitTrue(t, `SELECT bool_and(status = 'PROCESSED' AND replay_count = 1) FROM webhook_inbox`)
	last := c.send(t, "evt_3", "invoice.paid", "in_1", "acct_1")
	wantAcceptedIDs(t, c.ledger, created, paid, created, paid, created, last)
	wantAcceptedIDs(t, c.mail, paid, last)
}

func TestErasureCoversAnInboundEventAndItsCopies(t *testing.T) {
	t.Parallel()
	c := startConsumers(t)
	c.mail.RespondWith(Down)
	first := c.send(t, "evt_1", "invoice.paid", "in_0", "acct_2")
	c.send(t, "evt_2", "invoice.paid", "in_1", "acct_2")
	c.send(t, "evt_3", "invoice.paid", "in_2", "acct_1")
	c.send(t, "evt_4", "invoice.paid", "7", "acct_2")
	kept := c.send(t, "evt_5", "invoice.paid", "in_3", "acct_2")
	c.ledger.Await(5)
	c.AwaitTrue(t, `SELECT count(*) = 5 FROM cdc_relay.dead_letters WHERE destination = 'mail'`)
	wantLeft := func(table, want string) {
		t.Helper()
		got := database.One[string](t, c.Database,
			`SELECT string_agg(payload ->> 'id', ' ' ORDER BY payload ->> 'id') FROM `+table)
		if got != want {
			t.Errorf("%s has the content of %s, want %s", table, got, want)
		}
	}
	c.runDocumented(t, "erase --event", "ID", first)
	c.runDocumented(t, "erase --aggregate-id")
	c.FailsWith(t, "--partner", "erase", "--aggregate-id", "7", "--yes")
	c.runDocumented(t, "erase --aggregate-id", "in_1", "7 --partner stripe")
	c.runDocumented(t, "erase --aggregate-id", "in_1", "7 --outbox partners")
	c.runDocumented(t, "erase --partner")
	c.runDocumented(t, "erase --tenant")
	wantLeft("webhook_inbox", "evt_5")
	wantLeft("partner_events", "evt_5")

	c.mail.RespondWith(func(http.ResponseWriter, Request) {})
	c.runDocumented(t, "dlq retry", "mail", "mail --wait 1m")
	wantAcceptedIDs(t, c.mail, kept)
}
