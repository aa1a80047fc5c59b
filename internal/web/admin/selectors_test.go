package admin_test

import (
	"encoding/json"
	"maps"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/web/admin/access"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

// watchBystander returns a function that fails the test if a request has shown or changed a bystander's events.
func (s *site) watchBystander(t *testing.T) (check func(request, answer string)) {
	state := s.Bystander(t)
	before := state()
	return func(request, answer string) {
		t.Helper()
		if now := state(); now != before || strings.Contains(answer, installed.BystanderType) {
			t.Errorf("%s has reached a bystander: %.200s", request, answer)
			before = now
		}
	}
}

type schema struct {
	Ref        string `json:"$ref"`
	Type       any
	Properties map[string]schema
}

// describedAPI is the part of openapi.json that names parameters and members. Another test holds it against the routes.
type describedAPI struct {
	Paths map[string]map[string]struct {
		Parameters  []struct{ Name, In string }
		RequestBody struct {
			Content map[string]struct{ Schema schema }
		}
	}
	Components struct{ Schemas map[string]schema }
}

func readAPI(t *testing.T) (d describedAPI) {
	text, err := os.ReadFile("openapi.json")
	if err == nil {
		err = json.Unmarshal(text, &d)
	}
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func (d describedAPI) resolve(s schema) schema {
	if name, isRef := strings.CutPrefix(s.Ref, "#/components/schemas/"); isRef {
		return d.Components.Schemas[name]
	}
	return s
}

var placeholder = regexp.MustCompile(`{\w+}`)

func TestG9EmptyOrUnknownParameterOfAnyRouteReachesNoBystander(t *testing.T) {
	t.Parallel()
	s := setup(t, operatorToken, reader)
	check := s.watchBystander(t)
	for path, operations := range readAPI(t).Paths {
		operation, isGet := operations["get"]
		if !isGet || placeholder.MatchString(path) || path == "/api/v1/openapi.json" {
			continue
		}
		if path += "?"; strings.HasSuffix(path, "/wait?") {
			path += "timeout=0s&"
		}
		refused := []string{"tennant=acme", "tenant=%zz"}
		for _, p := range operation.Parameters {
			if !slices.Contains([]string{"after", "limit", "paged", "timeout", "tz", "title", "api_version"}, p.Name) {
				refused = append(refused, p.Name+"=", p.Name+"=%20")
				_, stripped := s.ask(t, operatorToken, "GET", path+p.Name+"=%00", "")
				check(path+p.Name+"=%00", stripped)
				_, text := s.ask(t, operatorToken, "GET", path+p.Name+"=nobody", "")
				check(path+p.Name+"=nobody", text)
			}
		}
		for _, query := range refused {
			if code, text := s.ask(t, operatorToken, "GET", path+query, ""); code != 400 {
				t.Errorf("%s%s: %d %.100s", path, query, code, text)
			}
		}
	}
	for _, c := range []struct{ method, path, body, want string }{
		{"GET", "/dead-letters/tallies?action=discard&tennant=acme", "", "did you mean tenant?"},
		{"GET", "/dead-letters?state=,", "", "state is empty"},
		{"GET", "/dead-letters?since=1m&since=1h", "", "takes one value"},
		{"POST", "/dead-letters/discard?tenant=acme", `{"all": true}`, "unknown parameter"},
		{"POST", "/dead-letters/discard", `{"all": true} {"filter": {"tenant": "acme"}}`, "the body"},
		{"POST", "/replays", `{"since": "1h", "destinations": ["onw"]}`, "did you mean one?"},
	} {
		code, text := s.ask(t, operatorToken, c.method, "/api/v1"+c.path, c.body)
		says(t, code, text, 400, c.want)
		check(c.path, text)
	}
	code, text := s.ask(t, operatorToken, "GET", "/api/v1/dead-letters?after=&tz=UTC", "")
	says(t, code, text, 200, installed.BystanderType)
}

func TestG9EmptyOrUnknownMemberOfAnyBodyReachesNoBystander(t *testing.T) {
	t.Parallel()
	s, api := setup(t, operatorToken, reader), readAPI(t)
	check := s.watchBystander(t)
	// These bodies define one thing, and select no events.
	defining := regexp.MustCompile(`^/api/v1/(destinations|inbox/(tenants|\{id})|checkpoints|portal-links)`)
	needed := map[string]map[string]any{
		"/api/v1/replays": {"since": "1h"}, "/api/v1/erasures": {"aggregate": "repository"},
	}
	tried := 0
	for path, operations := range api.Paths {
		members := api.resolve(operations["post"].RequestBody.Content["application/json"].Schema).Properties
		if defining.MatchString(path) {
			continue
		}
		widest := make(map[string]any)
		maps.Copy(widest, needed[path])
		for _, name := range []string{"all", "confirm", "applied"} {
			if _, has := members[name]; has {
				widest[name] = true
			}
		}
		try := func(name string, of schema, isInFilter bool) {
			if of.Type == "boolean" || name == "rate" || name == "after" || name == "filter" ||
				name == "reason" && !strings.Contains(path, "reported") {
				return
			}
			values := []any{"nobody", "", " ", nil}
			if of.Type == "array" {
				values = []any{[]any{"nobody"}, []any{}, []any{""}, []any{"a", nil}, nil}
			}
			for i, value := range values {
				body := maps.Clone(widest)
				if isInFilter {
					body["filter"] = map[string]any{name: value}
				} else {
					body[name] = value
				}
				if value == nil && slices.Contains([]string{"event", "from_lsn", "checkpoint"}, name) {
					continue // The body has another key or start, which excludes this one.
				}
				encoded, _ := json.Marshal(body)
				code, text := s.ask(t, operatorToken, "POST", placeholder.ReplaceAllString(path, "x"), string(encoded))
				if check(path+" "+string(encoded), text); i > 0 && code != 400 {
					t.Errorf("%s %s: %d %.100s", path, encoded, code, text)
				}
				tried++
			}
		}
		for name, member := range members {
			try(name, member, false)
		}
		for name, member := range api.resolve(members["filter"]).Properties {
			try(name, member, true)
		}
	}
	if tried < 200 {
		t.Errorf("only %d bodies were generated", tried)
	}
}

func TestNullThatCanWidenNothingIsAccepted(t *testing.T) {
	t.Parallel()
	s := setup(t, operatorToken, reader)
	event := s.Dead(t, "one", "DEAD", 5)[4]
	for _, body := range []string{
		`{"filter": {"ids": [1]}, "all": null, "reason": null}`,
		`{"filter": {"ids": [2], "destination": null, "tenant": null, "since": null, "states": null, "selected": null}}`,
		`{"filter": {"selected": "{[3,4)}", "ids": null, "destination": null}}`,
		`{"filter": {"outbox_id": "` + event + `", "outbox_ids": null}}`,
	} {
		code, text := s.ask(t, operatorToken, "POST", "/api/v1/dead-letters/discard", body)
		says(t, code, text, 200, `"discarded": 1`)
	}
	code, text := s.ask(t, operatorToken, "POST", "/api/v1/erasures",
		`{"event": "`+event+`", "aggregate": null, "tenant": null, "confirm": null}`)
	says(t, code, text, 200, `"erased": false`)
	code, text = s.ask(t, operatorToken, "POST", "/api/v1/erasures", `{"tenant": "acme", "aggregate": null}`)
	says(t, code, text, 400, "aggregate is empty")
	s.Dead(t, "one", "SCHEDULED", 2)
	code, text = s.ask(t, operatorToken, "POST", "/api/v1/dead-letters/discard", `{"filter": null, "all": true}`)
	says(t, code, text, 200, `"discarded": 1`, `"left_parked": 2`)
}

var (
	fieldName  = regexp.MustCompile(`<(?:input|select)[^>]* name="(\w+)"`)
	postedPath = regexp.MustCompile(`<form[^>]* method="post" action="\.?([^"]+)"`)
)

func TestG9EmptyOrUnknownFieldOfAnyFormReachesNoBystander(t *testing.T) {
	t.Parallel()
	s := setup(t, operatorToken, reader).as(bearer(operatorToken))
	check := s.watchBystander(t)
	var posted []string
	for route := range access.Routes() {
		page, isGet := strings.CutPrefix(route, "GET ")
		if !isGet || regexp.MustCompile(`[{?]|/$|^/api|/confirm|z\b|z/|/metrics|/sign-|/changes`).MatchString(page) {
			continue
		}
		_, text := s.open(t, page)
		names, paths := []string{"tennant", "tenant", "selected"}, []string{}
		for _, found := range fieldName.FindAllStringSubmatch(text, -1) {
			names = append(names, found[1])
		}
		for _, found := range postedPath.FindAllStringSubmatch(text, -1) {
			if path := strings.Replace(found[1], "/plan", "/start", 1); strings.HasPrefix(path, page+"/") {
				paths = append(paths, path)
			}
		}
		if code, _ := s.open(t, page+"?tennant=acme"); code != 400 && strings.Contains(text, `role="search"`) {
			t.Errorf("%s ignores an unknown parameter", page)
		}
		for _, path := range slices.Compact(slices.Sorted(slices.Values(paths))) {
			if path == "/destinations/add" { // It defines a destination, and selects no events.
				continue
			}
			posted = append(posted, path)
			for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
				if slices.Contains([]string{"form_token", "idempotency_key", "back", "rate", "reason", "tz"}, name) {
					continue
				}
				for _, value := range []string{"", "nobody"} {
					form := url.Values{"since": {"1h"}}
					if strings.HasSuffix(path, "/act") {
						form = url.Values{"action": {"replay"}, "all": {"1"}, "confirmed": {"1"}}
					}
					form.Set(name, value)
					s.send(t, path, form)
					check(path+" "+form.Encode(), "")
				}
			}
		}
	}
	for _, path := range []string{"/dead-letters/act", "/inbox/act", "/replays/start"} {
		if !slices.Contains(posted, path) {
			t.Errorf("no form leads to %s: %v", path, posted)
		}
	}
	code, text := s.open(t, "/dead-letters/confirm?action=discard&destination=")
	says(t, code, text, 400, "destination is empty")
	code, text = s.open(t, "/dead-letters?state=DEAD&destination=&event_type=")
	says(t, code, text, 200, installed.BystanderType)
	code, text = s.send(t, "/dead-letters/act", url.Values{"action": {"replay"}, "all": {"1"}, "destination": {"one"}})
	says(t, code, text, 200, "2 will be retried")
}

func TestLockedOutboxHoldsUpNoPageOfLetters(t *testing.T) {
	t.Parallel()
	s := setup(t, operatorToken, reader).as(bearer(operatorToken))
	s.Exec(t, `INSERT INTO cdc_relay.deliveries (outbox_id, destination, destination_id, commit_lsn, tx_index,
		delivered_at, attempts, system_id) VALUES ($1, 'two', '', '0/1000', 0, now(), 1, 1)`, s.Dead(t, "one", "DEAD", 1)[0])
	s.Exec(t, `BEGIN; LOCK outbox_events`)
	defer s.Exec(t, `ROLLBACK`)
	s.browser.Timeout = 15 * time.Second
	for _, path := range []string{
		"/dead-letters/1", "/api/v1/dead-letters/1", "/dead-letters", "/dead-letters/causes",
		"/dead-letters/confirm?action=replay&id=1", "/api/v1/dead-letters/tallies?action=replay", "/replays",
		"/destinations", "/destinations/two", "/", "/api/v1/overview",
	} {
		code, text := s.open(t, path)
		says(t, code, text, 200)
	}
	s.send(t, "/dead-letters/act", url.Values{"action": {"replay"}, "id": {"1"}})
	if state := database.One[string](t, s.Database, `SELECT state FROM cdc_relay.dead_letters`); state != "SCHEDULED" {
		t.Errorf("the letter is %s after a retry", state)
	}
}
