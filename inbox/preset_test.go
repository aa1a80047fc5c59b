package inbox

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/database"
)

func TestSignedWebhooksAreStoredOnceWithTheirType(t *testing.T) {
	t.Parallel()
	d := newFixture(t)
	for _, v := range readVectors(t, "computed.json") {
		d.receiver.o.Transport = v.options().Transport
		d.configure(t, v.partner(v.Secret))
		var headers []string
		for name, value := range v.Headers {
			headers = append(headers, name, value)
		}
		for range 2 {
			wants(t, d.ask("POST", v.URL, v.Body, headers...), 200, "")
		}
		got := database.One[string](t, d.Database, `SELECT coalesce(string_agg(event_type, ' ' ORDER BY seq), '')
			FROM webhook_inbox WHERE partner_name = $1 AND duplicate_count = 1`, v.Preset)
		if got != v.Types {
			t.Errorf("%s: stored %q, want %q", v.Preset, got, v.Types)
		}
	}
}

// TestPresetsDistinguishEventsFromRetries sends each request twice, with 1 and 2 in place of $.
func TestPresetsDistinguishEventsFromRetries(t *testing.T) {
	t.Parallel()
	const envelope = `{"event":"e","generatedDateTime":"t","retryCount":%s,"data":{"envelopeId":"e","recipientId":%s}}`
	const association = `[{"subscriptionId":1,"eventId":2,"occurredAt":3,"fromObjectId":4,"toObjectId":%s}]`
	d := newFixture(t)
	for _, c := range []struct {
		preset, body, headers string
		rows                  int
	}{
		{"adyen-platform", `{"type":"transfer.updated","data":{"id":"t","sequenceNumber":$}}`, "", 2},
		{"adyen-platform", `{"type":"transfer.updated","data":{"id":"t","sequenceNumber":1},"timestamp":$}`, "", 1},
		{"adyen-platform", `{"type":"accountHolder.updated","data":{"accountHolder":{"status":$}}}`, "", 2},
		{"meta", `{"entry":[{"id":"account","changes":[{"field":"messages","value":$}]}]}`, "", 2},
		{"hubspot", fmt.Sprintf(association, `5,"associationType":"A","attemptNumber":$`), "", 1},
		{"hubspot", fmt.Sprintf(association, `$,"associationType":"A"`), "", 2},
		{"hubspot", fmt.Sprintf(association, `5,"associationType":"$"`), "", 2},
		{"hubspot", fmt.Sprintf(association, `5,"associationTypeId":$`), "", 2},
		{"zendesk", `{"id":"ticket"}`, "X-Zendesk-Webhook-Invocation-Id $", 2},
		{"bitbucket", `{}`, "X-Request-Id $", 2},
		{"intercom", `{"id":null,"topic":"ping"}`, "", 1},
		{"shopify", `{"id":1}`, "X-Shopify-Event-Id e X-Shopify-Topic t X-Shopify-Webhook-Id w X-Shopify-Triggered-At $", 1},
		{"shopify", `{"id":1}`, "X-Shopify-Event-Id e X-Shopify-Topic $ X-Shopify-Webhook-Id $", 2},
		{"shopify", `{"location_id":$}`, "X-Shopify-Event-Id e X-Shopify-Topic t X-Shopify-Webhook-Id $", 2},
		{"cloudevents", ` [{"source":"s","id":"a"},{"source":"s","id":"$"}]`, "", 3},
		{"cloudevents", `[1,2,3]`, "ce-source s ce-id $", 2},
		{"cloudevents", `[]`, "", 0},
		{"woocommerce", `{"id":$}`, "X-WC-Webhook-Delivery-ID same-second", 2},
		{"razorpay", `{"created_at":$}`, "X-Razorpay-Event-Id e", 1},
		{"xero", `{"events":[{"resourceId":"r"}],"entropy":"$"}`, "", 1},
		{"xero", `{"events":[]}`, "", 0},
		{"xero", `{"events":null}`, "", 0},
		{"quickbooks", `{"eventNotifications":[{"realmId":"a"},{"realmId":"$"}]}`, "", 3},
		{"docusign", fmt.Sprintf(envelope, "$", "1"), "", 1},
		{"docusign", fmt.Sprintf(envelope, "0", "$"), "", 2},
		{"asana", `{"events":[{"action":"$"}]}`, "X-Hook-Signature s X-Hook-Secret s", 2},
		{"plaid", `{"webhook_code":"SYNC_UPDATES_AVAILABLE"}`, "Plaid-Verification $", 2},
	} {
		d.configure(t, Partner{Name: "p", Preset: c.preset, Verify: "none"})
		d.Exec(t, `DELETE FROM webhook_inbox`)
		for _, n := range []string{"1", "2"} {
			fill := strings.NewReplacer("$", n).Replace
			if got := d.ask("POST", "/webhooks/p", fill(c.body), strings.Fields(fill(c.headers))...); got.Code > 299 {
				t.Errorf("%+v: got %d %s", c, got.Code, got.Body)
			}
		}
		if got := strings.Fields(d.ids(t)); len(got) != c.rows {
			t.Errorf("%+v: stored %q", c, got)
		}
	}
}

func TestIDsAndTypesOfEvents(t *testing.T) {
	t.Parallel()
	header := http.Header{
		"Twitch-Eventsub-Message-Id": {"m"}, "Webhook-Id": {"batch"},
		"Ce-Source": {"s"}, "Ce-Id": {"5%"}, "Ce-Type": {"a%20%22b%22+"},
	}
	for _, c := range []struct{ preset, split, body, want string }{
		{"twitch", "", `{"subscription":{"type":"follow","status":"user_removed"}}`, "m=follow.user_removed;"},
		{"standard", "@this", `[{"type":"a"},{"type":"b"}]`, "batch=a;batch#1=b;"},
		{"cloudevents", "", `{}`, `s.5%=a "b"+;`},
	} {
		p, err := Partner{Name: "p", Preset: c.preset, Split: c.split, Verify: "none"}.build(Options{})
		if err != nil {
			t.Fatal(err)
		}
		events, err := p.events(header, "", []byte(c.body))
		got := ""
		for _, e := range events {
			got += e.id + "=" + e.eventType + ";"
		}
		if got != c.want {
			t.Errorf("%s: got %q, %v; want %q", c.preset, got, err, c.want)
		}
	}
}

func TestPresetsAcceptTheirTimeWindow(t *testing.T) {
	t.Parallel()
	ages := map[string]map[time.Duration]bool{
		"standard": {-4 * time.Minute: true, -6 * time.Minute: false},
		"stripe":   {5*time.Minute + time.Second/2: true, 5*time.Minute + time.Second: false},
		"slack":    {-5 * time.Minute: true, -5*time.Minute - time.Second: false},
		"linear":   {7*time.Hour + time.Minute: true, 9 * time.Hour: false},
		"twitch":   {9 * time.Minute: true, 11 * time.Minute: false},
	}
	for _, v := range slices.Concat(readVectors(t, "vectors.json"), readVectors(t, "computed.json")) {
		for age, accepted := range ages[v.Preset] {
			message := v.received()
			message.Time = message.Time.Add(age)
			if err := v.verifier(t).Verify(message); (err == nil) != accepted {
				t.Errorf("%s at the age of %s: got %v, want accepted = %t", v.Preset, age, err, accepted)
			}
		}
	}
}

func TestAnyOfSeveralSignaturesVerifies(t *testing.T) {
	t.Parallel()
	otherKeys := ""
	for n := 1; n < 100; n++ {
		otherKeys += fmt.Sprintf("X-DocuSign-Signature-%d|AAAA|", n)
	}
	d := newFixture(t)
	for _, c := range []struct {
		preset  string
		scheme  Scheme
		headers string
	}{
		{"generic", Scheme{Header: "Sig", Separator: ","}, "Sig|00, HEX"},
		{"generic", Scheme{Header: "Sig", Separator: "=", Prefix: "v1="}, "Sig|v1=HEX"},
		{"generic", Scheme{Header: "Sig", Form: "pairs", Separator: ";", SignatureKey: "s"}, "Sig|s=00;s=HEX;=1"},
		{"generic", Scheme{Header: "Sig-{n}", Prefix: "v1="}, "Sig-1|v1=00|Sig-2|v1=HEX"},
		{"generic", Scheme{Header: "authorization"}, "Authorization|Bearer gateway|X-Forwarded-Authorization|HEX"},
		{"docusign", Scheme{}, "X-DocuSign-Signature-1|AAAA|X-DocuSign-Signature-2|BASE64"},
		{"docusign", Scheme{}, otherKeys + "X-DocuSign-Signature-100|BASE64"},
		{"cloudevents", Scheme{}, "Authorization|Bearer gateway|X-Forwarded-Authorization|Bearer SECRET"},
	} {
		c.scheme.Template = "{body}"
		d.Exec(t, `DELETE FROM webhook_inbox`)
		d.configure(t, Partner{Name: "p", Preset: c.preset, Scheme: &c.scheme, Secrets: []string{"right"}, MissingID: "hash"})
		for secret, want := range map[string]int{"right": 200, "wrong": 401} {
			sum := sum256(secret, "{}")
			headers := strings.NewReplacer(
				"HEX", hex.EncodeToString(sum), "BASE64", base64.StdEncoding.EncodeToString(sum), "SECRET", secret,
			).Replace(c.headers)
			if got := d.ask("POST", "/webhooks/p", "{}", strings.Split(headers, "|")...).Code; got != want {
				t.Errorf("%s with the %s secret: got %d, want %d", c.headers, secret, got, want)
			}
		}
		stored := database.One[string](t, d.Database, `SELECT headers::text FROM webhook_inbox`)
		if strings.Contains(stored, "Authorization") {
			t.Errorf("credentials are stored: %s", stored)
		}
	}
}
