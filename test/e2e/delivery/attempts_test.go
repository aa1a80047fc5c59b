package delivery

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// portalEndpoint starts a relay with one endpoint of a customer, and commits an event. call requests a path below that
// endpoint from the portal's API.
func portalEndpoint(
	t *testing.T, answer func(http.ResponseWriter, Request),
) (b *Testbed, call func(method, path string) string) {
	address := ports.Free(t)
	b = SetupRows(t, fmt.Sprintf("portal: { listen: %q, secret: %q, allow_private_networks: true }\n", address, Secret))
	b.Receiver.RespondWith(answer)
	id := database.One[string](t, b.Database, `INSERT INTO cdc_relay.destinations (name, tenant, url, secrets, settings)
		VALUES ('hooks', 'acme', $1, ARRAY[$2], '{"allow_private_networks": true, "timeout": "5m"}') RETURNING id`,
		b.Receiver.URL, Secret)
	b.Start(t).AwaitLog(t, "serving the portal")
	_, link, _ := b.Run(t, "portal", "link", "--tenant", "acme")
	_, token, _ := strings.Cut(strings.TrimSpace(link), "token=")
	b.Exec(t, `INSERT INTO outbox_events (id, tenant, payload) VALUES (gen_random_uuid(), 'acme', '{}')`)
	await.For(t, "the event to be parked", func() bool { return b.Parked(t) == 1 })
	portal := &AdminTestbed{Site: "http://" + address}
	return b, func(method, path string) string {
		code, body := portal.Call(t, method, "/api/v1/portal/endpoints/"+id+path, token, "")
		if code != http.StatusOK {
			t.Fatalf("%s %s: status %d: %s", method, path, code, body)
		}
		return body
	}
}

var deliveryID = regexp.MustCompile(`\d+-[0-9a-f]+-\d+"`)

// firstDelivery returns the path of the first delivery in a list.
func firstDelivery(list string) string {
	return "/deliveries/" + strings.TrimSuffix(deliveryID.FindString(list), `"`)
}

func TestRedirectIsShownWithItsTarget(t *testing.T) {
	t.Parallel()
	const target = "https://www.acme.example/hooks"
	b, call := portalEndpoint(t, func(w http.ResponseWriter, _ Request) {
		w.Header().Set("Location", target)
		w.WriteHeader(http.StatusPermanentRedirect)
	})
	_, shown, _ := b.Run(t, "dlq", "show", "1")
	list := call("GET", "/deliveries")
	for where, text := range map[string]string{
		"dlq show": shown, "the list": list, "the delivery": call("GET", firstDelivery(list)),
		"a test": call("POST", "/test"),
	} {
		if !strings.Contains(text, target) {
			t.Errorf("%s doesn't name the target: %s", where, text)
		}
	}
}

func TestPortalShowsAnAttemptThatHasNoResponseYet(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	defer close(release)
	_, call := portalEndpoint(t, func(http.ResponseWriter, Request) { <-release })
	list := call("GET", "/deliveries")
	// The delivery has it as last_attempt and among its attempts.
	for text, want := range map[string]int{list: 1, call("GET", firstDelivery(list)): 2} {
		if got := strings.Count(text, `"in_flight"`); got != want {
			t.Errorf("%d attempts are in flight, want %d: %s", got, want, text)
		}
	}
}
