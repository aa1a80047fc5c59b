package config

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

func TestG9TenantGetsAnInternalTypeOnlyByTheOperatorsExactName(t *testing.T) {
	t.Parallel()
	cfg := Default()
	cfg.EventTypes = []EventType{{Name: "order.paid"}, {Name: "order.risk", Internal: true}}
	for columns, want := range map[string]bool{
		`"tenant": "acme"`: false,
		`"tenant": "acme", "event_types": ["order.*"]`:                                               false,
		`"tenant": "acme", "event_types": ["order.{paid,risk}"]`:                                     false,
		`"tenant": "acme", "event_types": ["*"], "kind": "nats"`:                                     false,
		`"tenant": "acme", "event_types": ["order.paid", "order.risk"]`:                              true,
		`"tenant": "acme", "event_types": ["order.paid, order.risk"]`:                                true,
		`"tenant": "acme", "event_types": ["order.*", "order.risk"], "chosen_types": ["order.*"]`:    true,
		`"tenant": "acme", "event_types": ["order.*", "order.risk"], "chosen_types": ["order.risk"]`: false,
		`"tenant": "acme", "event_types": ["*, order.risk"], "chosen_types": ["*, order.risk"]`:      false,
		`"event_types": ["order.*"]`:                                                                 true,
	} {
		row, err := destination.ParseRow([]byte("{" + columns + "}"))
		if err != nil {
			t.Fatal(err)
		}
		d := Destination{Match: Match{EventTypes: row.EventTypes}}
		cfg.Subscribe(row, &d)
		rules, err := match.New(d.Wants())
		if err != nil {
			t.Fatal(err)
		}
		if got := rules.Selects(&outbox.Event{EventType: "order.risk"}); got != want {
			t.Errorf("%s: gets the internal type: %t, want %t", columns, got, want)
		}
		if !rules.Selects(&outbox.Event{EventType: "order.paid"}) {
			t.Errorf("%s: doesn't get the public type", columns)
		}
	}
}

func TestG9PortalNeedsItsEventTypes(t *testing.T) {
	t.Parallel()
	_, err := load(t, minimal+portalKeys)
	refused, isRefused := errors.AsType[*RefusedError](err)
	if !isRefused || len(refused.Refusals) != 1 || !strings.Contains(refused.Refusals[0].Hint, `{ "*": `) {
		t.Errorf("got %v, want one refusal with the line for all types", err)
	}
	for _, catalog := range []string{"", "event_types: [ { name: a, internal: true } ]"} {
		cfg, err := load(t, minimal+catalog+portalKeys+`  event_types: { "*": All events }`)
		if _, isListed := cfg.EventCatalog().Find("*"); err != nil || len(cfg.PortalCatalog("")) > 0 || isListed {
			t.Errorf("got %v and the catalog %v, want customers to choose any type", err, cfg.PortalCatalog(""))
		}
	}
}

func TestSyntaxErrorOfASchemaFileHasItsPlace(t *testing.T) {
	t.Parallel()
	for content, want := range map[string]string{
		"\n\n{\n  \"title\": \"é\" \"type\": 1\n}\n": "line 4, column 16",
		"{\r\n  \"type\": \"object\",\r\n}\r\n":      "line 3, column 1",
		"{\n  \"type\": [":                           "line 2, column 11",
		"{}\n{}":                                     "line 2, column 1",
	} {
		file := filepath.Join(t.TempDir(), "a.json")
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := load(t, minimal+"event_types: [ { name: a, schema_file: "+file+" } ]")
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), file) {
			t.Errorf("%q: got %v, want the file and %s", content, err, want)
		}
	}
}

func TestUpgradeNamesTheInternalTypesThatARowLoses(t *testing.T) {
	t.Parallel()
	cfg := Default()
	cfg.EventTypes = []EventType{{Name: "order.risk", Internal: true}}
	for columns, want := range map[string][2]int{ // without and with customers
		`"event_types": ["order.*"]`:                                    {1, 0},
		`"event_types": ["order.*"], "kind": "nats"`:                    {1, 1},
		`"event_types": ["order.paid"]`:                                 {0, 0},
		`"event_types": ["order.risk"]`:                                 {0, 0},
		`"event_types": ["order.risk"], "chosen_types": ["order.risk"]`: {1, 1},
	} {
		row, err := destination.ParseRow([]byte(`{"tenant": "acme", ` + columns + "}"))
		for i, n := range want {
			cfg.DestinationsTable.Customers = i == 1
			if got := cfg.NewlyWithheldTypes(row); err != nil || len(got) != n {
				t.Errorf("%s, customers: %t: got %v, %v; want %d types", columns, i == 1, got, err, n)
			}
		}
	}
}
