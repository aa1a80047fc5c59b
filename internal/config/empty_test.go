package config

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/config/document"
)

// everyKey returns a field for each key, with one entry in each list of groups.
func everyKey() []document.Field {
	var grow func(reflect.Value)
	grow = func(v reflect.Value) {
		switch {
		case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			grow(v.Index(0))
		case v.Kind() == reflect.Struct:
			for i := range v.NumField() {
				if name := v.Type().Field(i).Tag.Get("yaml"); name != "" && name != "-" {
					grow(v.Field(i))
				}
			}
		}
	}
	var cfg Config
	grow(reflect.ValueOf(&cfg).Elem())
	return document.Fields(&cfg)
}

// fileWith returns a file that has only one key.
func fileWith(key, value string) string {
	for _, part := range slices.Backward(strings.Split(key, ".")) {
		name, isList := strings.CutSuffix(part, "[0]")
		if isList {
			value = "[ " + value + " ]"
		}
		value = fmt.Sprintf("{ %s: %s }", name, value)
	}
	return value
}

// isRefusedAlone reports whether a file is refused because of one key, if every part of the relay is in use.
func isRefusedAlone(key, file string) bool {
	cfg, err := decode("cdc-relay.yaml", []byte(file))
	if err != nil {
		return strings.Contains(err.Error(), key)
	}
	cfg.Admin.Listen, cfg.Inbox.Listen, cfg.Portal.Listen, cfg.DestinationsTable.Enabled = ":1", ":2", ":3", true
	cfg.refuseEmptyValues(cfg.origin)
	return slices.ContainsFunc(cfg.origin.Refusals, func(r Warning) bool { return strings.Contains(r.Text, key) })
}

// A new key is covered by itself. Add it to a list below only if an empty value can widen nothing.
func TestNoKeyTakesAnEmptyValueByMistake(t *testing.T) {
	t.Setenv("EMPTY", "")
	t.Setenv("BLANK", " \n")
	mayBeEmptied := regexp.MustCompile(`^(database.(replication_url|password_file)|tracing.(endpoint|service_name)|` +
		`\w+.listen|admin.read_token(_file)?|portal.(name|logo_url)|event_types.0..description)$`)
	mayBeBlank := regexp.MustCompile(
		`\.(success|permanent|scopes|allowed_origins|forward_headers|final|secrets|old_encryption_keys)$`)
	for _, f := range everyKey() {
		values := map[string]bool{`"${EMPTY}"`: true}
		switch f.Value.Interface().(type) {
		case string:
			values = map[string]bool{`"${EMPTY}"`: !mayBeEmptied.MatchString(f.Key), `"a${BLANK}*"`: true, `"${EMPTY:-}"`: false}
			// These are JSON for customers to read.
			if slices.Contains([]string{"example", "schema", "schema_before"}, f.Name()) {
				continue
			}
			if f.Name() == "expression" {
				values[`""`], values[`" "`], values["null"] = true, true, true
			}
		case []string:
			values[`[ "${EMPTY}*" ]`], values["[]"], values[`"${EMPTY:-}"`] = true, false, false
			if !mayBeBlank.MatchString(f.Key) {
				for _, blank := range []string{"null", `""`, `","`, `[ "" ]`, "[ null ]"} {
					values[blank] = true
				}
			}
		}
		for value, want := range values {
			if got := isRefusedAlone(f.Key, fileWith(f.Key, value)); got != want {
				t.Errorf("%s: %s: refused is %t, want %t", f.Key, value, got, want)
			}
		}
	}
}

func TestNoKeyIgnoresAMistypedVariable(t *testing.T) {
	for _, f := range everyKey() {
		name := document.Variable(f.Key)
		for _, typo := range []string{name[:len(name)-1], strings.ToLower(name), strings.Replace(name, "Y_", "Y__", 1)} {
			t.Run(typo, func(t *testing.T) {
				t.Setenv(typo, "a")
				cfg, err := decode("cdc-relay.yaml", []byte(fileWith(f.Key, "null")))
				if err == nil && !strings.Contains(fmt.Sprint(cfg.origin.Refusals), typo+": sets no key") {
					t.Errorf("the refusals are %v", cfg.origin.Refusals)
				}
			})
		}
	}
}

func TestFilterIsNeverEmptiedByMistake(t *testing.T) {
	t.Setenv("FILTER", "")
	const match = blockStyle + "    match:\n"
	wantRefusals(t, match+`      expression: "${FILTER}"`, "write ${FILTER:-}")
	wantRefusals(t, match+`      expression: "${FILTER:-}"`)
	wantRefusals(t, match+"      # event_types: [ order.paid ]", "destinations[0].match: has no value")
	wantRefusals(t, match+"      event_types:\n      # - order.paid", "event_types: []")
	wantRefusals(t, match+"      event_types: []")
	wantRefusals(t, blockStyle+"    match: {}")
	// A part that doesn't run needs no values.
	wantRefusals(t, blockStyle+`admin: { token: "${FILTER}" }`)
	for variable, want := range map[string][]string{
		"DESTINATIONS_0_MATCH_EVENT_TYPE=a":   {"did you mean CDC_RELAY_DESTINATIONS_0_MATCH_EVENT_TYPES?"},
		"DESTINATIONS_0_FILTER_FOR_PARTNER=a": {"sets no key"},
		"DESTINATIONS_2_URL=a":                {"without a gap"},
		"DESTINATIONS_0_MATCH_EVENT_TYPES= ":  {"has no value"},
		`DESTINATIONS_0_MATCH_EVENT_TYPES=""`: {"has no value"},
		"DESTINATIONS_0_MATCH_EVENT_TYPES=[]": nil,
		"DESTINATIONS_0_MATCH_EVENT_TYPES=":   nil,
		"DESTINATIONS_0_MATCH_EVENT_TYPE=":    nil,
		// Kubernetes sets these for services whose names begin with cdc-relay.
		"PORT=tcp://10.0.0.1:80":            nil,
		"ADMIN_SERVICE_HOST=10.0.0.1":       nil,
		"ADMIN_SERVICE_PORT_HTTP=9090":      nil,
		"PORTAL_PORT_8082_TCP_PROTO=tcp":    nil,
		"INBOX_2_PORT_8081_TCP_ADDR=10.0.1": nil,
		// These belong to the user's scripts, or are parts of other variables.
		"VERSION=1":           nil,
		"ADMIN_URL=http://a/": nil,
		"DATABASE_PASSWORD=a": nil,
		"DATABASE_HOST=db":    nil,
		"DATABASE_USER=relay": nil,
		"DATABASE_NAME=shop":  nil,
	} {
		t.Run(variable, func(t *testing.T) {
			name, text, _ := strings.Cut(variable, "=")
			t.Setenv("CDC_RELAY_"+name, text)
			wantRefusals(t, blockStyle, want...)
		})
	}
}

func TestUnreplacedPlaceholderIsRefused(t *testing.T) {
	const partner = minimal + "inbox: { listen: ':8081', partners: [ { name: a, preset: stripe, secrets: [ %q ] } ] }"
	for _, text := range []string{
		"$(ADMIN_TOKEN)", "$${ADMIN_TOKEN}", "%ADMIN_TOKEN%", "{{ .Values.token }}", "whsec_$(STRIPE_SECRET)",
	} {
		wantRefusals(t, minimal+fmt.Sprintf("admin: { listen: '127.0.0.1:0', token: %q }", text), "nothing has replaced")
		wantRefusals(t, fmt.Sprintf(partner, text), "inbox.partners[0].secrets")
		wantRefusals(t, withKeys(fmt.Sprintf("auth: { basic: { username: a, password: %q } }", text)), "password_file")
	}
	wantRefusals(t, withKeys(`match: { event_types: [ "$(TYPES)" ] }`), "nothing has replaced")
	wantRefusals(t, fmt.Sprintf(partner, "pa$(word"))
	file := writeSecretFile(t, "$(TOKEN)")
	wantRefusals(t, minimal+"admin: { listen: '127.0.0.1:0', token_file: "+file+" }", "nothing has replaced")
	// The receiver has chosen this password.
	wantRefusals(t, withKeys("auth: { basic: { username: a, password_file: "+file+" } }"))
}

func TestSettingThatWouldBeReadAnotherWayIsRefused(t *testing.T) {
	withURL := func(path string) string { return strings.Replace(minimal, "/hooks", path, 1) }
	withSecrets := func(lines string) string { return withKeys("secrets_file: " + writeSecretFile(t, lines)) }
	queue := func(kind, url string) string {
		return fmt.Sprintf("%s  - { name: q, kind: %s, url: %q }", minimal, kind, url)
	}
	const blankKey = "outboxes:\n- name: a\n  table: a\n  mark_processed:\n"
	const noTypes = "outbox: { columns: { event_type: '' } }"
	for text, want := range map[string][]string{
		withURL("/orders/{aggregateId}"):                                {"{aggregate_id}"},
		withURL("/orders/{aggregate_id}"):                               nil,
		withURL("/a#part"):                                              {"has a fragment"},
		withURL("/a b?c=ü"):                                             {"percent-encode"},
		withURL("/a%20b?c=%C3%BC"):                                      nil,
		withSecrets("whsec_b25l\n#since-May"):                           {"secrets_file: has a line that can be a comment"},
		withSecrets("whsec_b25l\n#Xy7!pass"):                            {"secrets_file: has a line that can be a comment"},
		withSecrets("whsec_b25l\n# since May"):                          nil,
		withSecrets("#Xy7!pass"):                                        nil,
		withKeys("signature: stripe, headers: { Stripe-Signature: a }"): {"is set by the signature"},
		withKeys(`match: { event_types: [ "order.%" ] }`):               {`write [ "order.*" ]`},
		withKeys(`match: { event_types: [ "!order.paid" ] }`):           {"doesn't exclude anything"},
		withKeys(`match: { event_types: [ 'rate\%', "a, b" ] }`):        nil,
		queue("redis", "redis://host/3/?stream=a"):                      {"database 0"},
		queue("redis", "redis://host/0/?stream=a"):                      nil,
		queue("redis", "redis://host/?stream=a"):                        nil,
		queue("kafka", "kafka://a:1/t?tsl=true"):                        {`unknown parameter "tsl"`},
		minimal + blankKey:                                              {"mark_processed: true"},
		withKeys("match: { event_types: [ a ] }") + noTypes:             {"matches no event"},
	} {
		wantRefusals(t, text, want...)
	}
}
