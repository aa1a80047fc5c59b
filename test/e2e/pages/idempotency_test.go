package pages

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/cdc-relay/cdc-relay/internal/web/admin/access"
	"github.com/cdc-relay/cdc-relay/internal/web/portal"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// everyPortalAction continues everyOperation. ENDPOINT is the id of the new endpoint.
const everyPortalAction = `POST portal/endpoints {"url": "URL"}
POST portal/endpoints/ENDPOINT/test {}
POST portal/endpoints/ENDPOINT/rotate {}
POST portal/endpoints/ENDPOINT/pause {}
POST portal/endpoints/ENDPOINT/resume {}
POST portal/endpoints/ENDPOINT/deliveries/1-1-1/skip {}
POST portal/endpoints/ENDPOINT/deliveries/1-1-2/resend {}
POST portal/endpoints/ENDPOINT/resend-failed {}
POST portal/endpoints/ENDPOINT/recover {"since": "2020-01-01T00:00:00Z"}`

// failAtEndpoints gives each dynamic destination the failed deliveries 1-1-1 to 1-1-3.
const failAtEndpoints = `INSERT INTO cdc_relay.dead_letters (outbox_id, destination, destination_id, state, reason,
		commit_lsn, tx_index, committed_at, payload, payload_kind, event_type, aggregate_id, attempts)
	SELECT gen_random_uuid(), name, id, 'DEAD', '', '0/1', n, now(), '{}', 'json', 'order.paid', n, '[]'
	FROM cdc_relay.destinations, generate_series(1, 3) n`

// listeners has the URLs of one process.
type listeners struct{ admin, portal string }

// startSecond starts another process with the config of setupOperations.
func (o operations) startSecond(t *testing.T) (*Relay, listeners) {
	t.Helper()
	admin, portal := ports.Free(t), ports.Free(t)
	o.Environment = []string{
		"CDC_RELAY_ADMIN_LISTEN=" + admin, "CDC_RELAY_PORTAL_LISTEN=" + portal, "CDC_RELAY_INBOX_LISTEN=" + ports.Free(t),
	}
	relay := o.Start(t)
	relay.AwaitLog(t, "serving the portal")
	return relay, listeners{"http://" + admin, "http://" + portal}
}

type reply struct {
	status   int // 0 without a response
	body     string
	isRepeat bool
}

// send sends a line of everyOperation or everyPortalAction. Any goroutine may call it.
func (to listeners) send(t *testing.T, line, link, key string) reply {
	method, rest, _ := strings.Cut(line, " ")
	path, body, _ := strings.Cut(rest, " ")
	site, token := to.admin, OperatorToken
	if strings.HasPrefix(path, "portal/") {
		site, token = to.portal, link
	} else {
		body = withReason(body)
	}
	r, err := http.NewRequestWithContext(t.Context(), method, site+"/api/v1/"+path, strings.NewReader(body))
	if err != nil {
		return reply{body: err.Error()}
	}
	r.Header = http.Header{
		"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}, "Idempotency-Key": {key},
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return reply{body: err.Error()}
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body) // A part of a body fails the comparisons.
	return reply{response.StatusCode, string(text), response.Header.Get("Idempotent-Replayed") == "true"}
}

// holdActions makes each action wait before it begins, since that is when the audit log records it.
func holdActions(t *testing.T, b *Testbed) (release func()) {
	t.Helper()
	conn := b.Connect(t)
	if _, err := conn.Exec(t.Context(), `BEGIN; LOCK cdc_relay.audit IN SHARE MODE`); err != nil {
		t.Fatal(err)
	}
	return func() { _ = conn.Close(t.Context()) } // The lock ends with the session in any case.
}

const anActionWaits = `SELECT EXISTS (SELECT FROM pg_locks
	WHERE NOT granted AND relation = 'cdc_relay.audit'::regclass)`

func countActions(t *testing.T, b *Testbed) int {
	t.Helper()
	return database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.audit`)
}

// sendEachTwice plays all requests, and returns for each POST how many actions it has caused.
func sendEachTwice(t *testing.T, twice func(o operations, send ...func() reply) [2]reply) (effects []string) {
	o := setupOperations(t)
	_, second := o.startSecond(t)
	var link, endpoint string
	untried, routes := postRoutes(), http.NewServeMux()
	for _, route := range untried {
		routes.Handle(route, http.NotFoundHandler())
	}
	for i, template := range strings.Split(everyOperation+"\n"+everyPortalAction, "\n") {
		line := strings.ReplaceAll(o.values.Replace(template), "ENDPOINT", endpoint)
		to := func(l listeners) func() reply { return func() reply { return l.send(t, line, link, fmt.Sprint(i)) } }
		if !strings.HasPrefix(line, "POST") {
			to(o.listeners)()
			continue
		}
		before := countActions(t, o.Testbed)
		got := twice(o, to(o.listeners), to(second))
		if got[0].status != http.StatusOK || got[0].isRepeat || got[1] != (reply{http.StatusOK, got[0].body, true}) {
			t.Fatalf("%s: got %+v, want a success and its repetition", line, got)
		}
		effects = append(effects, fmt.Sprint(template, ": ", countActions(t, o.Testbed)-before))
		route := routeOf(routes, "/api/v1/"+strings.Fields(line)[1])
		untried = slices.DeleteFunc(untried, func(other string) bool { return other == route })

		link = cmp.Or(link, gjson.Get(got[0].body, "token").String())
		if route == "POST /api/v1/portal/endpoints" {
			endpoint = gjson.Get(got[0].body, "id").String()
			o.Exec(t, failAtEndpoints)
		}
	}
	if len(untried) > 0 {
		t.Errorf("no request has the routes %q", untried)
	}
	return effects
}

func postRoutes() (routes []string) {
	for route := range access.Routes() {
		if strings.HasPrefix(route, "POST /api/") {
			routes = append(routes, route)
		}
	}
	for _, route := range portal.Routes() {
		if path, isPost := strings.CutPrefix(route, "POST "); isPost {
			routes = append(routes, "POST /api/v1/portal"+path)
		}
	}
	return routes
}

func routeOf(routes *http.ServeMux, path string) string {
	r, _ := http.NewRequest(http.MethodPost, path, nil) // The paths are valid.
	_, route := routes.Handler(r)
	return route
}

func TestEachPostActsOnceForItsKey(t *testing.T) {
	t.Parallel()
	inTurn := sendEachTwice(t, func(o operations, send ...func() reply) (got [2]reply) {
		got[0] = send[0]()
		actions := countActions(t, o.Testbed)
		got[1] = send[1]()
		if countActions(t, o.Testbed) != actions {
			t.Errorf("the repetition has acted: %+v", got)
		}
		return got
	})
	refusals := 0
	atOnce := sendEachTwice(t, func(o operations, send ...func() reply) [2]reply {
		release, replies := holdActions(t, o.Testbed), make(chan reply, len(send))
		for _, each := range send {
			go func() { replies <- each() }()
		}
		await.For(t, "one of two responses", func() bool { return len(replies) > 0 })
		release()
		early, late := <-replies, <-replies
		if early.status == http.StatusOK && !early.isRepeat { // A preview doesn't wait for the audit log.
			early, late = late, early
		}
		if early.status == http.StatusConflict && strings.Contains(early.body, "idempotency_key_in_use") {
			refusals++
			early = send[0]()
		}
		return [2]reply{late, early}
	})
	if !slices.Equal(atOnce, inTurn) || refusals == 0 {
		t.Errorf("with %d refusals, the actions are\n%s\nwant\n%s",
			refusals, strings.Join(atOnce, "\n"), strings.Join(inTurn, "\n"))
	}
}

func TestKeyOfAKilledProcessBecomesFree(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const line = `POST checkpoints {"name": "saved"}`
	o := setupOperations(t)
	doomed, second := o.startSecond(t)
	release := holdActions(t, o.Testbed)
	go second.send(t, line, "", "key")
	o.AwaitTrue(t, anActionWaits)
	doomed.Kill()
	release()
	var got reply
	await.For(t, "the end of the lease", func() bool {
		got = o.send(t, line, "", "key")
		return got.status != http.StatusConflict
	})
	if got.status != http.StatusOK || got.isRepeat {
		t.Errorf("the retry has got %+v, want a first success", got)
	}
}
