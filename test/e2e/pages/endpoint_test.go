package pages

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// setupBothAPIs returns a relay that seals secrets, its portal's listener, and the token of a link of acme.
func setupBothAPIs(t *testing.T) (admin, portal *AdminTestbed, link string) {
	t.Helper()
	address := ports.Free(t)
	admin = SetupAdmin(t, SealedRows+fmt.Sprintf(`outbox: { columns: { tenant: tenant } }
event_types: [ { name: order.paid }, { name: order.audited, internal: true } ]
portal: { listen: %q, secret: %s }
`, address, Secret))
	admin.Relay.AwaitLog(t, "serving the portal")
	_, text := admin.Call(t, http.MethodPost, "/api/v1/portal-links", OperatorToken, `{"tenant": "acme"}`)
	return admin, &AdminTestbed{Site: "http://" + address}, gjson.Get(text, "token").String()
}

func TestEndpointIsTheSameOnEachWayIn(t *testing.T) {
	t.Parallel()
	a, portal, link := setupBothAPIs(t)
	a.MustRun(t, "destination", "add", "orders", "--tenant", "acme", "--url", "https://a.example",
		"--description", "First")
	id := database.One[string](t, a.Database, `SELECT id FROM cdc_relay.destinations`)
	byAdmin := func(method, body string) (int, string) {
		return a.Call(t, method, "/api/v1/destinations/orders", OperatorToken, body)
	}
	byPortal := func(method, body string) (int, string) {
		return portal.Call(t, method, "/api/v1/portal/endpoints/"+id, link, body)
	}
	wantEverywhere := func(description string) {
		t.Helper()
		_, ofAdmin := byAdmin(http.MethodGet, "")
		_, ofPortal := byPortal(http.MethodGet, "")
		_, page := a.Call(t, http.MethodGet, "/destinations/orders", OperatorToken, "")
		for _, shown := range []string{ofAdmin, ofPortal, page, a.MustRun(t, "destination", "show", "orders")} {
			if !strings.Contains(shown, id) || !strings.Contains(shown, description) {
				t.Errorf("want the id %s and the description %s in\n%s", id, description, shown)
			}
		}
	}
	wantEverywhere("First")
	for description, call := range map[string]func(method, body string) (int, string){
		"By the operator": byAdmin, "By the customer": byPortal,
	} {
		call(http.MethodPatch, fmt.Sprintf(`{"description": %q}`, description))
		wantEverywhere(description)
		for body, want := range map[string]string{
			`{"event_types": ["order.payed"]}`: "unknown_event_type", `{"description": "a\nb"}`: "invalid_request",
			`{"description": "` + strings.Repeat("é", 201) + `"}`: "invalid_request",
		} {
			if code, text := call(http.MethodPatch, body); code != http.StatusBadRequest || !strings.Contains(text, want) {
				t.Errorf("%s, %s: %d %s; want 400 and %s", description, body, code, text, want)
			}
		}
	}
	const unknown = "there is no event type"
	a.Says(t, 2, unknown, "destination", "set", "orders", "--event-type", "ordre.*")
	a.Says(t, 2, unknown, "destination", "add", "b", "--tenant", "acme", "--url", "https://a.example", "--event-type", "x")
	a.MustRun(t, "destination", "set", "orders", "--event-type", "order.*,order.audited,endpoint.*")
	a.MustRun(t, "destination", "add", "ours", "--url", "https://a.example", "--event-type", "unlisted")
	a.Exec(t, `UPDATE cdc_relay.destinations SET event_types = '{retired}'`)
	a.MustRun(t, "destination", "set", "orders", "--event-type", "retired,order.paid")
}

func TestSealingKeepsTheTagOfAnEndpoint(t *testing.T) {
	t.Parallel()
	a, portal, link := setupBothAPIs(t)
	tag := func() string {
		_, text := portal.Call(t, http.MethodGet, "/api/v1/portal/endpoints", link, "")
		return gjson.Get(text, "items.0.etag").String()
	}
	// The trigger holds the sealing back until the first tag is read.
	holder := a.Connect(t)
	a.Exec(t, `CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql
			AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NEW; END';
		CREATE TRIGGER hold BEFORE UPDATE ON cdc_relay.destinations FOR EACH ROW EXECUTE FUNCTION hold()`)
	if _, err := holder.Exec(t.Context(), `SELECT pg_advisory_lock(1)`); err != nil {
		t.Fatal(err)
	}
	a.Exec(t, `INSERT INTO cdc_relay.destinations (name, tenant, url, secrets, settings) VALUES ('orders', 'acme',
		'https://u:p%40@a.example/?token=a+b%2F', ARRAY[$1], '{"timeout": "5s", "headers": {"X-Key": 12, "A": "<"}}')`,
		Secret)
	plain := tag()
	if err := holder.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	a.AwaitTrue(t, `SELECT secrets[1] <> $1 FROM cdc_relay.destinations`, Secret)
	sealed := tag()
	code, text := a.Call(t, http.MethodDelete, "/api/v1/destinations/orders", OperatorToken, "", "If-Match", plain)
	if code != http.StatusOK || sealed != plain {
		t.Errorf("the tag %s has become %s, and the removal has got %d %s", plain, sealed, code, text)
	}
}

func TestGeneratedClientsManageAnEndpoint(t *testing.T) {
	long.Test(t)
	t.Parallel()
	a, portal, link := setupBothAPIs(t)
	module := t.TempDir()
	if err := os.CopyFS(module, os.DirFS("testdata/clients")); err != nil {
		t.Fatal(err)
	}
	run := func(args ...string) {
		t.Helper()
		command := exec.CommandContext(t.Context(), "go", args...)
		command.Dir = module
		if out, err := command.CombinedOutput(); err != nil {
			t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	for name, document := range map[string]string{
		"admin":  a.Site + "/api/v1/openapi.json",
		"portal": portal.Site + "/api/v1/portal/openapi.json",
	} {
		_, text := (&AdminTestbed{}).Call(t, http.MethodGet, document, OperatorToken, "")
		WriteFile(t, filepath.Join(module, name+".json"), text)
		run("tool", "oapi-codegen", "-generate", "types,client", "-package", name, "-o", name+"/client.go", name+".json")
	}
	run("run", ".", a.Site, OperatorToken, portal.Site, link)
	const want = "add set remove add set remove"
	got := database.One[string](t, a.Database, `SELECT string_agg(substr(action, 13), ' ' ORDER BY id)
		FROM cdc_relay.audit WHERE action LIKE 'destination.%' AND outcome NOT LIKE 'failed%'`)
	if got != want {
		t.Errorf("the clients have caused %q, want %q", got, want)
	}
}
