package admin_test

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// askWith is ask with headers, as pairs of name and value.
func (s *site) askWith(t *testing.T, token, line, body string, headers ...string) (int, string, http.Header) {
	t.Helper()
	method, path, _ := strings.Cut(line, " ")
	request, err := http.NewRequestWithContext(t.Context(), method, s.url+"/api/v1"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header = bearer(token)
	request.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(headers); i += 2 {
		request.Header.Add(headers[i], headers[i+1])
	}
	response, err := http.DefaultClient.Do(request)
	code, text := s.read(t, response, err)
	return code, text, response.Header
}

const addAcme = `{"name": "acme", "url": "https://a.example", "description": "Orders",
	"settings": {"headers": {"X-Key": "1"}}}`

func TestIdempotencyKeyBelongsToOneRequestOfOneCredential(t *testing.T) {
	t.Parallel()
	const key = "Idempotency-Key"
	s := withRoles(t, "192.0.2.0/24")
	code, text, _ := s.askWith(t, "admin", "POST /destinations", `{"name": "acme"}`, key, "k")
	says(t, code, text, 400, `"invalid_request"`)
	code, first, header := s.askWith(t, "admin", "POST /destinations", addAcme, key, "k")
	says(t, code, first, 200, "whsec_")
	_, second, repeated := s.askWith(t, "admin", "POST /destinations", addAcme, key, `"k"`)
	if second != first || repeated.Get("ETag") != header.Get("ETag") || repeated.Get("Idempotent-Replayed") != "true" {
		t.Errorf("the repetition has got %v %s, want %v %s", repeated, second, header, first)
	}
	code, text, _ = s.askWith(t, "admin", "POST /destinations/acme/pause", addAcme, key, "k")
	says(t, code, text, 422, `"idempotency_key_reused"`)
	code, text, _ = s.askWith(t, "operate", "POST /destinations", addAcme, key, "k")
	says(t, code, text, 403, `"forbidden"`)
	code, text, _ = s.askWith(t, "operate", "POST /destinations/acme/pause", "", key, "k")
	says(t, code, text, 200, `"paused"`)
	for _, headers := range [][]string{
		{key, ""}, {key, `""`}, {key, `"k`}, {key, "é"}, {key, strings.Repeat("k", 256)}, {key, "a", key, "b"},
	} {
		code, text, _ = s.askWith(t, "admin", "POST /destinations/acme/resume", "", headers...)
		says(t, code, text, 400, `"idempotency_key_invalid"`)
	}

	erasure := `{"event": "` + s.Dead(t, "one", "DEAD", 1)[0] + `", "confirm": true}`
	code, text = s.ask(t, "admin", "POST", "/api/v1/erasures", erasure)
	says(t, code, text, 200, `"erased": true`)
	code, text, _ = s.askWith(t, "admin", "POST /destinations", addAcme, key, "k")
	says(t, code, text, 410, `"idempotency_answer_gone"`)
}

// hiddenValue returns the value of a hidden field in a page whose entities are unescaped.
func hiddenValue(page, name string) string {
	return regexp.MustCompile(`name="` + name + `" value="([^>]*)">`).FindStringSubmatch(page)[1]
}

func TestFormActsOnceForEachSetOfValues(t *testing.T) {
	t.Parallel()
	s := setupTrial(t)
	_, page := s.open(t, "/replays")
	for _, name := range []string{"first", "first", "second"} {
		form := url.Values{"name": {name}, "idempotency_key": {hiddenValue(page, "idempotency_key")}}
		code, text := s.send(t, "/checkpoints/save", form)
		says(t, code, text, 200, "Checkpoint "+name)
	}
	if n := database.One[int](t, s.Database, `SELECT count(*) FROM cdc_relay.audit`); n != 2 {
		t.Errorf("the forms have acted %d times, want 2", n)
	}
}

func TestChangeNeedsTheTagOfWhatUsersHaveSet(t *testing.T) {
	t.Parallel()
	s := setupTrial(t)
	_, _, header := s.askWith(t, "trial", "POST /destinations", addAcme)
	for _, change := range []string{
		`{"description": "Refunds"}`, `{"settings": {"headers": {"X-Key": "2"}, "rate_limit": 1e2}}`,
		`{"secrets": ["another"]}`, `{"url": "https://a.example/?token=t"}`, `{"event_types": ["a"]}`, `{"tenant": "t"}`,
	} {
		old := header.Get("ETag")
		s.Exec(t, `UPDATE cdc_relay.destinations SET state = 'INVALID', updated_at = now()`)
		code, text, changed := s.askWith(t, "trial", "PATCH /destinations/acme", change, "If-Match", `"x", W/`+old)
		says(t, code, text, 200)
		_, _, header = s.askWith(t, "trial", "GET /destinations/acme", "")
		if changed.Get("ETag") != header.Get("ETag") {
			t.Errorf("%s has returned the tag %s, and GET %s", change, changed.Get("ETag"), header.Get("ETag"))
		}
		for _, method := range []string{"PATCH", "DELETE"} {
			code, text, _ = s.askWith(t, "trial", method+" /destinations/acme", "{}", "If-Match", old)
			says(t, code, text, 412, `"precondition_failed"`)
		}
	}
	code, text, _ := s.askWith(t, "trial", "PATCH /destinations/acme", "{}", "If-Match", "")
	says(t, code, text, 412)
	code, text, _ = s.askWith(t, "trial", "PATCH /destinations/acme", "{}", "If-Match", "*")
	if says(t, code, text, 200); strings.Contains(text, "Refunds") {
		t.Errorf("the description has passed to another tenant: %s", text)
	}
	code, text, _ = s.askWith(t, "trial", "DELETE /destinations/acme", "", "If-Match", header.Get("ETag"))
	says(t, code, text, 200, "removed")
}

func TestFormDoesNotOverwriteAChangeThatItWaitsFor(t *testing.T) {
	t.Parallel()
	s := setupTrial(t)
	s.askWith(t, "trial", "POST /destinations", addAcme)
	_, page := s.open(t, "/destinations/acme")
	other := s.Connect(t)
	_, err := other.Exec(t.Context(), `BEGIN; SELECT FROM cdc_relay.destinations FOR UPDATE;
		UPDATE cdc_relay.endpoint_profiles SET description = 'Theirs'`)
	if err != nil {
		t.Fatal(err)
	}
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		form := url.Values{"name": {"acme"}, "description": {"Mine"}, "etag": {hiddenValue(page, "etag")}}
		code, text := s.send(t, "/destinations/set", form)
		says(t, code, text, 412, "has changed since")
	}()
	await.For(t, "the form to wait for the row", func() bool {
		return database.One[bool](t, s.Database, `SELECT EXISTS (SELECT FROM pg_locks WHERE NOT granted)`)
	})
	if _, err := other.Exec(t.Context(), `COMMIT`); err != nil {
		t.Error(err)
	}
	<-answered
	code, page := s.open(t, "/destinations/acme")
	says(t, code, page, 200, "Theirs")
	form := url.Values{"name": {"acme"}, "description": {"Mine"}, "etag": {hiddenValue(page, "etag")}}
	code, page = s.send(t, "/destinations/set", form)
	says(t, code, page, 200, "acme is changed", "Mine")
}
