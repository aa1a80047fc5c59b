package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	webhook "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/migrated"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// DocumentedInbox returns the first inbox section after a heading of a page, with a secret for each variable.
func (b *InboxTestbed) DocumentedInbox(t *testing.T, page, heading, secret string) string {
	t.Helper()
	text, err := os.ReadFile("../../../docs/" + page)
	section := regexp.MustCompile("(?s)## " + heading + ".*?\n(inbox:.*?)```").FindSubmatch(text)
	if section == nil {
		t.Fatalf("%s has no config under %q: %v", page, heading, err)
	}
	config := regexp.MustCompile(`\$\{\w+\}`).ReplaceAllString(string(section[1]), secret)
	return strings.Replace(config, ":8081", b.Address, 1)
}

// InboxTestbed is a testbed whose config has an inbox, and no relay unless the test adds
// one. Its partner "shop" signs by Standard Webhooks.
type InboxTestbed struct {
	*Testbed
	Address string
}

// InboxSetup returns an InboxTestbed. section adds keys to the config's inbox section, and rest follows that.
func InboxSetup(t *testing.T, section, rest string) *InboxTestbed {
	t.Helper()
	return inboxSetupIn(t, migrated.New(t), section, rest)
}

// InboxSetupEmpty is InboxSetup with an empty database; see SetupEmpty.
func InboxSetupEmpty(t *testing.T, section, rest string) *InboxTestbed {
	t.Helper()
	return inboxSetupIn(t, database.New(t), section, rest)
}

func inboxSetupIn(t *testing.T, db *database.Database, section, rest string) *InboxTestbed {
	t.Helper()
	b := &InboxTestbed{Testbed: &Testbed{Database: db, Receiver: NewReceiver(t)}}
	b.ConfigureInbox(t, section, rest)
	return b
}

func (b *InboxTestbed) ConfigureInbox(t *testing.T, section, rest string) {
	t.Helper()
	b.Address = ports.Free(t)
	b.Configure(t, fmt.Sprintf(`
inbox:
  listen: %q
  partners:
    - { name: shop, preset: standard, secrets: [ %s ], entity_key: [ "json:order" ] }
%s
%s`, b.Address, Secret, section, rest))
}

// SecondInstance writes a config for another instance at an address of its own.
func (b *InboxTestbed) SecondInstance(t *testing.T) *InboxTestbed {
	t.Helper()
	text, err := os.ReadFile(b.Config)
	if err != nil {
		t.Fatal(err)
	}
	other := &InboxTestbed{Testbed: &Testbed{Database: b.Database, Receiver: b.Receiver}, Address: ports.Free(t)}
	other.Config = filepath.Join(t.TempDir(), "second.yaml")
	text = []byte(strings.ReplaceAll(string(text), b.Address, other.Address))
	if err := os.WriteFile(other.Config, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return other
}

// StartInbox starts the program and waits until it answers.
func (b *InboxTestbed) StartInbox(t *testing.T) *Relay {
	t.Helper()
	r := b.Start(t)
	await.For(t, "the inbox to listen", func() bool {
		response, err := http.Get("http://" + b.Address + "/webhooks/nobody")
		if err != nil {
			return false
		}
		response.Body.Close()
		return response.StatusCode == http.StatusNotFound
	})
	return r
}

// Signed makes a webhook of partner shop, signed by the reference library.
func (b *InboxTestbed) Signed(t *testing.T, id, body string) *http.Request {
	t.Helper()
	signer, err := webhook.NewWebhook(Secret)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	signature, err := signer.Sign(id, now, []byte(body))
	if err != nil {
		t.Fatal(err)
	}
	request, err := http.NewRequest(http.MethodPost, "http://"+b.Address+"/webhooks/shop", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("webhook-id", id)
	request.Header.Set("webhook-timestamp", fmt.Sprint(now.Unix()))
	request.Header.Set("webhook-signature", signature)
	return request
}

// Post sends a request and returns the answer's status; 0 without one.
func Post(request *http.Request) (status int, body string, header http.Header) {
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, err.Error(), nil
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return response.StatusCode, strings.TrimSpace(string(text)), response.Header
}

// Deliver sends a webhook of partner shop and expects 200.
func (b *InboxTestbed) Deliver(t *testing.T, id, body string) {
	t.Helper()
	if status, text, _ := Post(b.Signed(t, id, body)); status != http.StatusOK {
		t.Fatalf("webhook %s got %d %q, want 200", id, status, text)
	}
}

// RecordEffects creates a SQL function that records its calls. An event whose
// body says so fails, is deferred, or is rejected.
func (b *InboxTestbed) RecordEffects(t *testing.T) {
	t.Helper()
	if code, _, errs := b.Run(t, "init"); code != 0 {
		t.Fatalf("init: exit code %d\n%s", code, errs)
	}
	b.Exec(
		t,
		`CREATE TABLE effects (n bigserial, event_id text, event_type text, entity text,
			at timestamptz DEFAULT clock_timestamp())`,
	)
	b.Exec(t, `CREATE FUNCTION apply_webhook(e webhook_inbox) RETURNS text LANGUAGE plpgsql AS $$
		BEGIN
			INSERT INTO effects (event_id, event_type, entity) VALUES (e.partner_event_id, e.event_type, e.entity_key);
			IF e.payload ? 'block' THEN PERFORM pg_advisory_xact_lock(1); END IF;
			IF e.payload ? 'fail' THEN RAISE EXCEPTION 'forced failure'; END IF;
			RETURN e.payload->>'answer';
		END $$`)
}

// ShopMachine is the worked example: an order is paid, then shipped.
const ShopMachine = `  machines:
    - name: order
      states: [ new, paid, shipped, refunded ]
      initial: new
      final: [ shipped, refunded ]
      transitions:
        - { event: order.paid, from: [ new ], to: paid }
        - { event: order.shipped, from: [ paid ], to: shipped }
        - { event: order.refunded, from: [ paid ], to: refunded }
`

const EffectsHandler = "  processing: { handler: { function: public.apply_webhook } }\n"

// inboxRow has the columns of the inbox that the tests check.
type inboxRow struct {
	Status, Outcome, LastError string
	Attempts                   int
}

func (b *InboxTestbed) Row(t *testing.T, id string) inboxRow {
	t.Helper()
	return database.Row[inboxRow](
		t, b.Database,
		`SELECT status, coalesce(outcome, ''), coalesce(last_error, ''), attempts FROM webhook_inbox
			WHERE partner_event_id = $1`,
		id,
	)
}

func (b *InboxTestbed) AwaitStatus(t *testing.T, id, status, outcome string) {
	t.Helper()
	await.For(t, fmt.Sprintf("event %s to be %s %s", id, status, outcome), func() bool {
		row := b.Row(t, id)
		return row.Status == status && row.Outcome == outcome
	})
}
